"""The client's wheel in an environment that has only the requirements which the wheel declares."""

from __future__ import annotations

import shutil
import subprocess
import sys
from collections.abc import Iterable, Mapping
from importlib.metadata import Distribution, distribution
from pathlib import Path

from packaging.requirements import Requirement

from tests.support.node_process import ROOT

_PIP = (sys.executable, "-m", "pip", "--quiet", "--disable-pip-version-check")
_OFFLINE = ("--no-index", "--no-deps")


class InstalledClient:
    """Requirements are linked from the environment of the tests, so nothing is downloaded."""

    def __init__(self, folder: Path, extra: str = "") -> None:
        self.folder = folder
        ignored = shutil.ignore_patterns("__pycache__", "build", "*.egg-info")
        sources = shutil.copytree(ROOT / "client", folder / "sources", ignore=ignored)
        subprocess.run([*_PIP, "wheel", *_OFFLINE, "--no-build-isolation", "-w", folder, sources], check=True)
        [self.wheel] = folder.glob("anvil_store_client-*-py3-none-any.whl")
        subprocess.run([sys.executable, "-m", "venv", "--without-pip", folder / "environment"], check=True)
        self._python = folder / "environment" / "bin" / "python"
        subprocess.run([*_PIP, "--python", self._python, "install", *_OFFLINE, self.wheel], check=True)
        [self._packages] = (folder / "environment" / "lib").glob("python*/site-packages")
        [metadata] = self._packages.glob("anvil_store_client-*.dist-info")
        self._link(Distribution.at(metadata).requires or (), extra)

    def run(self, program: str, *arguments: str, environment: Mapping[str, str] | None = None) -> str:
        """Run Python code in the folder, with only the given variables, and return its output."""
        done = subprocess.run(
            [self._python, "-c", program, *arguments],
            cwd=self.folder,
            env={"HOME": str(self.folder), "AWS_EC2_METADATA_DISABLED": "true", **(environment or {})},
            capture_output=True,
            text=True,
            check=False,
        )
        assert (done.returncode, done.stderr) == (0, "")
        return done.stdout

    def _link(self, requirements: Iterable[str], extra: str = "") -> None:
        for requirement in map(Requirement, requirements):
            if requirement.marker and not requirement.marker.evaluate({"extra": extra}):
                continue
            found = distribution(requirement.name)
            assert found.version in requirement.specifier, requirement
            for name in {file.parts[0] for file in found.files or ()} - {"..", "__pycache__"}:
                if not (self._packages / name).exists():
                    (self._packages / name).symlink_to(str(found.locate_file(name)))
            self._link(found.requires or ())
