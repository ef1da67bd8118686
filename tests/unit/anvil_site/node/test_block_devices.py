"""Partitions and logical volumes of one disk fail together."""

from __future__ import annotations

import os
from pathlib import Path

from anvil_site.node.drives.block_devices import disk_of


def test_devices_resolve_to_the_only_disk_below_them(tmp_path: Path) -> None:
    devices = {
        "sda": [],
        "sda/sda1": [],
        "sda/sda2": [],
        "sdb": [],
        "dm-0": ["sda/sda1", "sda/sda2"],
        "md0": ["sda/sda1", "sdb"],
    }
    (tmp_path / "dev/block").mkdir(parents=True)
    for minor, (name, parts) in enumerate(devices.items()):
        (tmp_path / name / "slaves").mkdir(parents=True)
        (tmp_path / f"dev/block/8:{minor}").symlink_to(tmp_path / name)
        if "/" in name:
            (tmp_path / name / "partition").touch()
        for part in parts:
            (tmp_path / name / "slaves" / Path(part).name).symlink_to(tmp_path / part)
    assert [disk_of(os.makedev(8, minor), tmp_path) for minor in range(7)] == [
        "sda",
        "sda",
        "sda",
        "sdb",
        "sda",
        "md0",
        "",
    ]
