"""Remembers the folders that a region has been backed up to, and their mount points."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from django.db.models.functions import Now

from control.models import BackupFolder, BackupSchedule

_MAX_FOLDERS: Final = 1000
"""The number of folders that are remembered for a region. A script may use a new one for each backup."""


def record(region: str, path: str, **fields: str) -> None:
    """Set the given fields of a folder, and forget the least recently used folders."""
    BackupFolder.objects.update_or_create(region=region, path=path, defaults={**fields, "used_at": Now()})
    old = BackupFolder.objects.filter(region=region).order_by("-used_at")[_MAX_FOLDERS:]
    BackupFolder.objects.filter(pk__in=old.values("pk")).delete()


def last_backup_in(region: str, path: str) -> str:
    """Return the ID of the last backup to a folder, or ""."""
    return BackupFolder.objects.filter(region=region, path=path).values_list("last_backup", flat=True).first() or ""


def last_scheduled_backup_in(region: str, places: Collection[str]) -> str:
    """Return the ID of the last backup of these places' schedules, or "". Versions up to 0.4 record no folders."""
    schedules = BackupSchedule.objects.filter(region__name=region, place__in=places)
    return max(schedules.values_list("last_backup", flat=True), default="")


def mount_points(region: str) -> set[str]:
    return set(BackupFolder.objects.filter(region=region).exclude(mount_point="").values_list("mount_point", flat=True))


def forget_mount_points(region: str, paths: Iterable[str]) -> None:
    BackupFolder.objects.filter(region=region, mount_point__in=list(paths)).update(mount_point="")
