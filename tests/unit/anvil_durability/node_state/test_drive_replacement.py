"""When an empty drive becomes the store that was in its place, and when nothing must be touched."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from anvil_durability.node_state import drive_replacement
from anvil_durability.node_state.drive_replacement import (
    DriveReplacementFailed,
    adopt_empty_drive,
    record_mounts,
    replace_drive,
)
from anvil_durability.node_state.stores import prepare_stores, store_id_at
from anvil_durability.storage_layout import StorageLayout
from dataplane.runtime.failpoints import armed, failing
from dataplane.shards.store.identity import NotAStore, prepare_store, read_identity
from dataplane.shards.store.layout import TEMPORARY_FAN_OUT

STORE_ID = "0123456789abcdef0123456789abcdef"


@pytest.fixture
def layout(tmp_path: Path) -> StorageLayout:
    layout = StorageLayout(tmp_path / "root")
    layout.node.mkdir(parents=True)
    return layout


@pytest.fixture
def drive(tmp_path: Path) -> Path:
    path = tmp_path / "drive"
    path.mkdir()
    return path


@pytest.fixture
def mounted(monkeypatch: pytest.MonkeyPatch) -> Callable[..., None]:
    """Says which paths are mount points."""

    def say(*paths: Path) -> None:
        monkeypatch.setattr(drive_replacement, "_is_mount", lambda path: path in paths)

    return say


def test_an_empty_directory_becomes_the_store(drive: Path) -> None:
    (drive / "lost+found").mkdir()
    replace_drive(drive, STORE_ID)
    assert read_identity(drive).id == STORE_ID
    assert len(list((drive / "tmp").iterdir())) == TEMPORARY_FAN_OUT
    replace_drive(drive, STORE_ID)
    assert prepare_store(drive).id == STORE_ID


def test_a_non_empty_directory_is_refused(drive: Path) -> None:
    (drive / "photo.jpg").write_bytes(b"x")
    with pytest.raises(DriveReplacementFailed, match=r"not empty: it holds 'photo.jpg'; only an empty drive"):
        replace_drive(drive, STORE_ID)
    assert [entry.name for entry in drive.iterdir()] == ["photo.jpg"]


def test_another_store_is_refused(drive: Path) -> None:
    other = prepare_store(drive).id
    with pytest.raises(DriveReplacementFailed, match=f"is the store {other} already, not {STORE_ID}"):
        replace_drive(drive, STORE_ID)
    assert read_identity(drive).id == other


def test_shards_without_an_identity_are_refused(drive: Path) -> None:
    leaf = drive / "shards" / "0a" / "5d"
    leaf.mkdir(parents=True)
    (leaf / "x.0").write_bytes(b"x")
    with pytest.raises(DriveReplacementFailed, match="it holds 'shards'"):
        replace_drive(drive, STORE_ID)


def test_a_missing_path_is_refused(tmp_path: Path) -> None:
    with pytest.raises(DriveReplacementFailed, match="mount the new drive there"):
        replace_drive(tmp_path / "nowhere", STORE_ID)
    assert not (tmp_path / "nowhere").exists()


@pytest.mark.parametrize("place", ["stores.directories_made", "stores.identity_written"])
def test_an_interrupted_replacement_can_be_retried(drive: Path, place: str) -> None:
    with armed(place, failing(5)), pytest.raises(DriveReplacementFailed, match="Input/output error"):
        replace_drive(drive, STORE_ID)
    replace_drive(drive, STORE_ID)
    assert read_identity(drive).id == STORE_ID


def test_an_empty_drive_at_a_known_mount_point_is_adopted(
    drive: Path, layout: StorageLayout, mounted: Callable[..., None]
) -> None:
    mounted(drive)
    record_mounts([drive], layout)
    assert json.loads(layout.known_mounts.read_bytes()) == [str(drive)]
    assert adopt_empty_drive(drive, STORE_ID, layout)
    assert read_identity(drive).id == STORE_ID
    assert not adopt_empty_drive(drive, STORE_ID, layout)


def test_an_empty_mount_point_is_not_adopted(drive: Path, layout: StorageLayout, mounted: Callable[..., None]) -> None:
    """The drive is not mounted: what is seen is the directory below it."""
    mounted(drive)
    record_mounts([drive], layout)
    mounted()
    assert not adopt_empty_drive(drive, STORE_ID, layout)
    assert list(drive.iterdir()) == []


def test_a_drive_mounted_over_a_plain_directory_store_is_not_adopted(
    drive: Path, layout: StorageLayout, mounted: Callable[..., None]
) -> None:
    mounted()
    record_mounts([drive], layout)
    mounted(drive)
    assert not adopt_empty_drive(drive, STORE_ID, layout)


def test_a_non_empty_drive_is_not_adopted(drive: Path, layout: StorageLayout, mounted: Callable[..., None]) -> None:
    mounted(drive)
    record_mounts([drive], layout)
    (drive / "photo.jpg").write_bytes(b"x")
    assert not adopt_empty_drive(drive, STORE_ID, layout)
    assert [entry.name for entry in drive.iterdir()] == ["photo.jpg"]


def test_a_store_with_an_unreadable_identity_is_not_reinitialized(
    drive: Path, layout: StorageLayout, mounted: Callable[..., None]
) -> None:
    mounted(drive)
    record_mounts([drive], layout)
    (drive / "store.json").write_bytes(b"{")
    assert not adopt_empty_drive(drive, STORE_ID, layout)
    with pytest.raises(NotAStore):
        read_identity(drive)


def test_an_absent_store_remains_a_known_mount(
    drive: Path, layout: StorageLayout, mounted: Callable[..., None], tmp_path: Path
) -> None:
    mounted(drive)
    record_mounts([drive], layout)
    record_mounts([tmp_path / "another"], layout)
    assert json.loads(layout.known_mounts.read_bytes()) == [str(drive)]
    mounted()
    prepare_store(drive)
    record_mounts([drive], layout)
    assert json.loads(layout.known_mounts.read_bytes()) == []


def test_no_drive_is_adopted_if_the_known_mounts_file_is_damaged(
    drive: Path, layout: StorageLayout, mounted: Callable[..., None]
) -> None:
    mounted(drive)
    layout.known_mounts.write_bytes(b"{")
    assert not adopt_empty_drive(drive, STORE_ID, layout)


def test_a_start_adopts_the_new_drive(tmp_path: Path, mounted: Callable[..., None]) -> None:
    root, drive = tmp_path / "root", tmp_path / "drive"
    layout = StorageLayout(root)
    mounted(drive)
    before = prepare_stores([root, drive], layout)
    assert store_id_at(drive, layout) == before[1].store_id
    drive.rename(tmp_path / "old drive")
    drive.mkdir()
    after = prepare_stores([root, drive], layout)
    assert after == before

    drive.rename(tmp_path / "second old drive")
    drive.mkdir()
    mounted()
    (_, lost) = prepare_stores([root, drive], layout)
    assert lost.store_id == before[1].store_id
    assert f"anvil admin stores replace --path {drive}" in lost.fault
    assert list(drive.iterdir()) == []


def test_a_drive_that_was_just_unmounted_can_still_be_replaced(
    drive: Path, layout: StorageLayout, mounted: Callable[..., None]
) -> None:
    mounted(drive)
    record_mounts([drive], layout)
    mounted()
    record_mounts([drive], layout)
    mounted(drive)
    assert adopt_empty_drive(drive, STORE_ID, layout)
