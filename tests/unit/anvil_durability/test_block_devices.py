"""Partitions and logical volumes of one disk fail together, and the database prefers SSDs."""

from __future__ import annotations

import os
from dataclasses import replace
from pathlib import Path

import pytest

from anvil_durability.block_devices import disk_of, drive_type_of
from anvil_durability.databases.mirrors import placement
from anvil_durability.node_state import survey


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


def test_a_partition_has_the_drive_type_of_its_disk(tmp_path: Path) -> None:
    files = {"sda/queue/rotational": "1\n", "nvme0n1/queue/rotational": "0\n", "nvme0n1/p1/partition": "1\n"}
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).write_text(text)
    (tmp_path / "dev/block").mkdir(parents=True)
    for minor, name in enumerate(("sda", "nvme0n1/p1")):
        (tmp_path / f"dev/block/8:{minor}").symlink_to(tmp_path / name)
    assert [drive_type_of(os.makedev(8, minor), tmp_path) for minor in range(3)] == ["hdd", "ssd", ""]


def test_a_drive_that_does_not_respond_has_no_type(tmp_path: Path) -> None:
    assert drive_type_of(-2, tmp_path) == ""


def test_a_new_database_and_its_mirrors_prefer_ssds(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (survey, placement):
        monkeypatch.setattr(module, "drive_type_of", ["hdd", "hdd", "ssd", "ssd"].__getitem__)
    devices = {tmp_path / str(number): number for number in range(4)}
    paths, empty = [*devices], survey.inspect_path(tmp_path)
    found = {path: replace(empty, device=device) for path, device in devices.items()}
    node = survey.StorageSurvey(paths, found, {}, {}, None, None)
    assert node.primary == paths[2]
    assert placement.MirrorPlacement(paths, "auto").choose(2, devices, [], {2}) == [paths[3], paths[0]]
    found[paths[0]] = replace(found[paths[0]], has_identity=True)
    assert node.primary == paths[0], "an existing node stays where it is"
