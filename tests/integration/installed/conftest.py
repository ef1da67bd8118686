"""Anvil as people install it: into an environment of its own, from an empty folder, far from any checkout."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.git_repository import create_repository

ROOT = Path(__file__).resolve().parents[3]
IN_WHEEL = (
    "anvil",
    "anvil_cli",
    "anvil_durability",
    "anvil_http",
    "anvil_site",
    "client/anvil",
    "control",
    "dataplane",
    "gossip",
    "s3gateway",
    "requirements",
)


@pytest.fixture(scope="session")
def sources(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A repository with what is here now, committed or not: building in the checkout would leave things there."""
    copy = tmp_path_factory.mktemp("sources") / "anvil"
    for name in IN_WHEEL:
        shutil.copytree(ROOT / name, copy / name, ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("pyproject.toml", "setup.py", "README.md", "LICENSE"):
        shutil.copy(ROOT / name, copy)
    create_repository(copy)
    return copy


class Installed:
    """An environment with one distribution of Anvil in it, and what it needs from the environment of the tests."""

    def __init__(self, folder: Path, source: str) -> None:
        folder.mkdir()
        self.folder = folder
        self.python = folder / "env" / "bin" / "python"
        subprocess.run([sys.executable, "-m", "venv", "--without-pip", str(folder / "env")], check=True)
        self.packages = next((folder / "env" / "lib").glob("python*")) / "site-packages"
        # Only a line of a path: the checkout that is installed over there is not found through it.
        (self.packages / "dependencies.pth").write_text(f"{Path(pytest.__file__).parents[1]}\n")
        self.run(
            "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-index", "--no-deps",
            "--no-build-isolation", "--ignore-installed", source,
        )  # fmt: skip

    def files(self) -> set[str]:
        """Those of the distribution, but not what pip writes about where it came from."""
        found = (path.relative_to(self.packages) for path in self.packages.rglob("*") if path.is_file())
        return {str(path) for path in found if path.name != "direct_url.json"}

    def run(self, *arguments: str) -> str:
        """What python prints in the empty folder."""
        done = subprocess.run(
            [str(self.python), *arguments], cwd=self.folder, capture_output=True, text=True, check=False
        )
        assert done.returncode == 0, done.stderr[-4000:]
        return done.stdout
