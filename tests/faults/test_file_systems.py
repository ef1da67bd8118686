"""A node works on a foreign file system, or names it and what it lacks."""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.integration.node.conftest import Node
from tests.support.crashes.crashable_drive import why_not

pytestmark = pytest.mark.slow

Mount = Callable[[str], Path]


def run(*command: str | Path) -> str:
    if shutil.which(command[0]) is None:
        pytest.skip(f"{command[0]} is not installed")
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout.strip()


@pytest.fixture
def mount(tmp_path: Path) -> Iterator[Mount]:
    if reason := why_not(tmp_path):
        pytest.skip(reason)
    point, image = tmp_path / "mounted", tmp_path / "image"
    point.mkdir()

    def mount_one(kind: str) -> Path:
        run("truncate", "--size=2G", image)
        if kind == "mergerfs":
            (tmp_path / "branch").mkdir()
            run("mergerfs", "-o", "minfreespace=10M", tmp_path / "branch", point)
        elif kind == "exfat":
            run("mkfs.exfat", image)
            device = run("losetup", "--find", "--show", image)
            stack.callback(run, "losetup", "--detach", device)
            run("mount.exfat-fuse", device, point)
        else:
            run("mkfs.ntfs", "--force", "--fast", image)
            run("ntfs-3g", *kind.split()[1:], image, point)
        stack.callback(run, "umount", "--lazy", point)
        return point / "data"

    with ExitStack() as stack:
        yield mount_one


@pytest.mark.parametrize(
    ("kind", "is_first", "lacking"),
    [
        ("ntfs", True, "private permissions, owners of files"),
        ("exfat", False, "hard links"),
        ("mergerfs", True, "Run Anvil as an ordinary user"),
    ],
)
def test_a_new_store_names_what_it_lacks(mount: Mount, tmp_path: Path, kind: str, is_first: bool, lacking: str) -> None:
    foreign, ordinary = mount(kind), tmp_path / "a"
    node = Node(ordinary, {"STORAGE_PATH": str(foreign) if is_first else f"{ordinary},{foreign}"}, from_nothing=True)
    try:
        assert node.process.wait(120) == 1
    finally:
        node.kill()
    assert f"The file system of {foreign} (fuse" in node.log_text()
    assert lacking in node.log_text()
    assert not any(foreign.iterdir())


@pytest.mark.long
def test_ntfs_works_with_the_advised_option(mount: Mount) -> None:
    node = Node(mount("ntfs -o permissions"), {"WORKERS": "1"}, from_nothing=True)
    try:
        node.wait_ready()
        node.s3().create_bucket(Bucket="files")
        node.s3().put_object(Bucket="files", Key="a", Body=bytes(300_000))
        assert node.s3().get_object(Bucket="files", Key="a")["Body"].read() == bytes(300_000)
        assert node.stop() == 0
    finally:
        node.kill()
