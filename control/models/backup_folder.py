"""A folder that a region has been backed up to. It tells a folder whose drive is missing from a new one."""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now


class BackupFolder(models.Model):
    region = models.CharField(max_length=63)
    path = models.TextField(db_collation="C")
    """The absolute path, without symbolic links."""
    mount_point = models.TextField(blank=True)
    last_backup = models.CharField(max_length=32, blank=True)
    used_at = models.DateTimeField(db_default=Now())

    class Meta:
        constraints = [models.UniqueConstraint(fields=["region", "path"], name="backup_folder_path_unique")]

    def __str__(self) -> str:
        return self.path
