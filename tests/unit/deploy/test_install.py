"""A failed installation ends with its cause. The real pip runs against a folder or an address that refuses it."""

from __future__ import annotations

import os
import socket
import subprocess
import tarfile
import zipfile
from pathlib import Path

import pytest

from requirements import install
from tests.support.node_process import ROOT


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in [name for name in os.environ if name.startswith("PIP_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("PIP_CONFIG_FILE", os.devnull)
    monkeypatch.setattr(install, "LOG", tmp_path / "install.log")
    monkeypatch.chdir(tmp_path)


def last_line(*arguments: str) -> str:
    with pytest.raises(SystemExit) as caught:
        install.run_pip("install", "--no-cache-dir", "--no-build-isolation", "--target=target", *arguments)
    assert "error" in install.LOG.read_text().lower()
    return str(caught.value).splitlines()[-1]


def write_wheel(version: str, tag: str) -> None:
    with zipfile.ZipFile(f"sample-{version}-{tag}.whl", "w") as wheel:
        wheel.writestr(f"sample-{version}.dist-info/METADATA", f"Name: sample\nVersion: {version}\n")
        wheel.writestr(f"sample-{version}.dist-info/WHEEL", "Wheel-Version: 1.0\n")


def test_an_unreachable_index() -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        line = last_line("--retries=1", f"--index-url=http://127.0.0.1:{closed.getsockname()[1]}/simple", "sample==1")
    assert "cannot reach the package index" in line and "Connection refused" in line


def test_a_wheel_only_for_another_python() -> None:
    write_wheel("1", "cp27-cp27m-linux_x86_64")
    write_wheel("2", "py3-none-any")
    assert "sample==1 has no build for Python 3." in last_line("--no-index", "--find-links=.", "sample==1")


def test_a_wrong_checksum() -> None:
    write_wheel("1", "py3-none-any")
    Path("pins.txt").write_text(f"sample==1 --hash=sha256:{'0' * 64}\n")
    assert "sample==1 does not have the pinned checksum" in last_line("--no-index", "--find-links=.", "-r", "pins.txt")


def test_a_source_package_without_a_compiler(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CC", "/nonexistent")
    Path("source.c").touch()
    setup = "from setuptools import *; setup(name='sample', version='1', ext_modules=[Extension('a', ['source.c'])])"
    Path("setup.py").write_text(setup)
    with tarfile.open("sample-1.tar.gz", "w:gz") as archive:
        for name in ("setup.py", "source.c"):
            archive.add(name, f"sample-1/{name}")
    line = last_line("--use-pep517", "--no-index", "--find-links=.", "sample==1")
    assert "sample has no wheel" in line and "Install a C compiler" in line


def make_install(*arguments: str) -> str:
    command = ["make", "--no-print-directory", "-C", ROOT, "install", f"VENV={Path.cwd()}/venv", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=False, env={"PATH": os.environ["PATH"]})
    assert done.returncode != 0
    return done.stderr


def test_a_missing_python() -> None:
    assert "/nonexistent was not found. Install Python 3.14 or newer" in make_install("PYTHON=/nonexistent")


def test_an_environment_whose_python_is_gone() -> None:
    Path("venv").mkdir()
    Path("venv/.made").touch()
    assert "has been removed or upgraded" in make_install()
