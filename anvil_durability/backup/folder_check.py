"""Keeps backups out of the directory that shows at a mount point while nothing is mounted there.

Such a directory looks like a new place, so the database remembers where backups have gone and on which mount point.
"""

from __future__ import annotations

import os
from dataclasses import dataclass
from pathlib import Path

from anvil_durability.backup.manifest import complete_backups
from anvil_durability.backup.ownership import has_owner
from anvil_durability.backup.targets.base import BackupFailed, FolderTarget
from anvil_durability.backup.targets.mount_points import missing_mounts, mount_point_of
from control.services import backup_folders


@dataclass(frozen=True, slots=True)
class FolderCheck:
    region: str
    target: FolderTarget

    def require_mounted(self, *, accept: bool = False) -> None:
        """Raise `BackupFailed` if the folder's drive seems to be missing, and otherwise remember its mount point.

        With `accept`, the folder is taken as it is, and missing mount points are forgotten.
        """
        folder, found = self.target.root, complete_backups(self.target)
        last_backup = backup_folders.last_backup_in(self.region, self._path)
        if last_backup not in found:
            last_backup = last_backup or backup_folders.last_scheduled_backup_in(self.region, {str(folder), self._path})
            missing = missing_mounts(folder, map(Path, backup_folders.mount_points(self.region)))
            if accept:
                backup_folders.forget_mount_points(self.region, map(str, missing))
            elif missing:
                raise self._refusal(f"belongs on a drive or share at {min(missing)}, where nothing is mounted")
            elif last_backup and not found and not has_owner(self.target):
                raise self._refusal(f"has held the backup {last_backup}, and now holds none")
        backup_folders.record(self.region, self._path, mount_point=str(mount_point_of(folder)))

    def record_backup(self, backup_id: str) -> None:
        backup_folders.record(self.region, self._path, last_backup=backup_id)

    @property
    def _path(self) -> str:
        return os.path.realpath(self.target.root)

    def _refusal(self, finding: str) -> BackupFailed:
        return BackupFailed(
            f"{self.target} {finding}. Mount its drive or share. If you have emptied or moved the folder on purpose, "
            f"run `anvil backup create {self.target} --accept-folder` once."
        )
