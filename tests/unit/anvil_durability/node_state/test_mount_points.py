from __future__ import annotations

import shutil
import tempfile
from pathlib import Path

import pytest

from anvil_durability.node_state import mount_points
from anvil_durability.node_state.drive_replacement import replace_drive
from anvil_durability.node_state.stores import prepare_stores
from anvil_durability.storage_layout import StorageError, StorageLayout
from dataplane.shards.store import file_systems


@pytest.mark.parametrize("name", ["fstab", "drive.mount"])
def test_no_store_is_created_below_a_configured_mount_point_without_its_drive(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(file_systems, "FSTAB", tmp_path / "fstab")
    monkeypatch.setattr(file_systems, "UNIT_DIRECTORY", tmp_path)
    first, drive, configuration = tmp_path / "first", tmp_path / "my drive", tmp_path / name
    (tmp_path / "link").symlink_to(drive)
    drive.mkdir()
    lines = {
        "fstab": f"#old {first} xfs defaults\nLABEL=data {tmp_path}/my\\040drive/ xfs nofail 0 2\n",
        "drive.mount": f"[Mount]\n#Where={first}\nWhere={drive}\n",
    }
    configuration.write_text(lines[name])
    for path in (drive, drive / "below", tmp_path / "link"):
        with pytest.raises(StorageError, match=f"nothing is mounted at {drive}, although {configuration} lists it"):
            prepare_stores([first, path], StorageLayout(first))
    assert not list(drive.iterdir())

    configuration.unlink()
    stores = prepare_stores([first, drive], StorageLayout(first))
    configuration.write_text(lines[name])
    assert prepare_stores([first, drive], StorageLayout(first)) == stores, "an existing store stays in use"


def test_a_lost_store_that_is_the_home_directory_can_be_replaced(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The image and the Debian package use the account's home as their default store."""
    home = tmp_path / "home"
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.delenv("XDG_STATE_HOME")
    with tempfile.TemporaryDirectory(dir="/dev/shm") as other_drive:
        paths, layout = [home, Path(other_drive)], StorageLayout(Path(other_drive))
        stores = prepare_stores(paths, layout)
        shutil.rmtree(home)
        home.mkdir()
        assert prepare_stores(paths, layout)[0].fault
        replace_drive(home, stores[0].store_id)
        assert prepare_stores(paths, layout) == stores


def test_the_root_directory_counts_as_mounted_in_a_chroot(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The kernel lists no mount for a root that is an ordinary directory."""
    monkeypatch.setattr(file_systems, "FSTAB", tmp_path / "fstab")
    monkeypatch.setattr(mount_points, "mounts", list)
    (tmp_path / "fstab").write_text("/dev/sda1 / ext4 defaults 0 1\n")
    [store] = prepare_stores([tmp_path / "store"], StorageLayout(tmp_path / "store"))
    assert not store.fault
