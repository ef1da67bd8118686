"""Datasets of one ZFS pool are one drive, and a file can be told from its copy."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from dataplane.shards.store import file_systems

ZFS_MAGIC = 0x2FC12FC1
MOUNTS = b"""\
40 1 0:51 / /tank rw,relatime shared:20 - zfs tank rw,xattr,noacl
41 40 0:52 / /tank/a\\040b rw,relatime shared:21 master:3 - zfs tank/stores/a\\040b rw,xattr,noacl
42 1 0:53 / /tank2 rw,relatime - zfs tank2/stores rw,xattr,noacl
"""


def test_the_datasets_of_a_pool_have_one_device(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (table := tmp_path / "mountinfo").write_bytes(MOUNTS)
    monkeypatch.setattr(file_systems, "_MOUNT_TABLE", table)
    mounts = {mount.point: mount for mount in file_systems.mounts()}
    monkeypatch.setattr(file_systems, "mount_of", mounts.get)
    monkeypatch.setattr(file_systems, "_type_of", lambda _: ZFS_MAGIC)
    pool, dataset, other_pool = map(file_systems.device_of, mounts)
    assert pool == dataset != other_pool


def test_a_file_keeps_its_creation_mark_and_a_copy_gets_another(tmp_path: Path) -> None:
    (file := tmp_path / "file").touch()
    mark = file_systems.creation_mark(file)
    (moved := file.rename(tmp_path / "moved")).chmod(0o600)
    shutil.copy2(moved, file)
    assert file_systems.creation_mark(moved) == mark != file_systems.creation_mark(file)
