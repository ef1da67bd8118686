from __future__ import annotations

from pathlib import Path

import pytest

from anvil_durability.node_state import mount_points
from anvil_durability.node_state.stores import prepare_stores
from anvil_durability.storage_layout import StorageError, StorageLayout


@pytest.mark.parametrize("name", ["fstab", "drive.mount"])
def test_no_store_is_created_below_a_configured_mount_point_without_its_drive(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(mount_points, "FSTAB", tmp_path / "fstab")
    monkeypatch.setattr(mount_points, "UNIT_DIRECTORY", tmp_path)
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
