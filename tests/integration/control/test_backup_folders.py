"""What tells a backup folder whose drive is missing from a new one, before this version has made a backup there."""

from __future__ import annotations

from pathlib import Path

import pytest

from anvil_durability.backup.folder_check import FolderCheck
from anvil_durability.backup.targets.base import BackupFailed, FolderTarget
from control.models import BackupSchedule, Region
from dataplane.shards.store import file_systems
from tests.support.backup_places import add_backup

BACKUP = "20260101T000000Z"


def test_a_schedule_of_an_earlier_version_needs_its_backups(region: Region, tmp_path: Path) -> None:
    BackupSchedule.objects.create(region=region, place=str(tmp_path), every_seconds=3600, keep=7, last_backup=BACKUP)
    check = FolderCheck(region.name, FolderTarget(tmp_path))
    with pytest.raises(BackupFailed, match=f"has held the backup {BACKUP}"):
        check.require_mounted()
    FolderCheck("another-region", FolderTarget(tmp_path)).require_mounted()
    add_backup(check.target, "20251224T000000Z")  # Several drives may take turns at one mount point.
    check.require_mounted()


def test_a_mount_point_in_fstab_must_be_mounted_even_if_backups_have_strayed_there(
    region: Region, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    fstab, link = tmp_path / "fstab", tmp_path / "link"
    fstab.write_text(
        f"#old {tmp_path} nfs defaults\n/dev/a none swap sw\nnas:/x {tmp_path}/my\\040nas nfs nofail 0 0\n"
    )
    monkeypatch.setattr(file_systems, "FSTAB", fstab)
    link.symlink_to("my nas/anvil")
    add_backup(FolderTarget(tmp_path / "my nas/anvil"), BACKUP)
    BackupSchedule.objects.create(region=region, place=str(link), every_seconds=3600, keep=7, last_backup=BACKUP)
    with pytest.raises(BackupFailed, match="my nas, where nothing is mounted"):
        FolderCheck(region.name, FolderTarget(link)).require_mounted()
    FolderCheck(region.name, FolderTarget(tmp_path / "my nas 2")).require_mounted()
