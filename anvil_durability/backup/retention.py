"""Removes old backups and the content that only they refer to. Unrelated files in the target are left alone."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from heapq import merge

from anvil_durability.backup.content.stored_blobs import blob_id_of, listed_blobs
from anvil_durability.backup.manifest import (
    BACKUPS,
    BLOBS,
    ManifestFile,
    complete_backups,
    is_backup_id,
    manifest_file,
    read_manifest,
)
from anvil_durability.backup.targets.base import BackupFailed, BackupTarget, DamagedFile
from anvil_durability.backup.verify import find_damage


@dataclass(frozen=True, slots=True)
class PruneResult:
    removed: list[str]
    problem: str | None = None
    """The reason why pruning was incomplete, if it was."""


def prune_backups(target: BackupTarget, own: Sequence[str], count: int) -> PruneResult:
    """Remove all but the last `count` of the `own` backups. Always retain the newest backup that has all its blobs.

    The caller must own the target, and no backup may be running there. A failure is returned rather than raised: if it
    failed the backup, every retry would displace another old backup.
    """
    removed: list[str] = []
    try:
        return PruneResult(removed, _prune(target, own, count, removed))
    except BackupFailed as error:
        return PruneResult(removed, f"The removal of old backups has stopped: {error}")


def _prune(target: BackupTarget, own: Sequence[str], count: int, removed: list[str]) -> str | None:
    """Remove old backups, appending their ids to `removed`. Return a reason if their content could not be removed."""
    complete = next((backup_id for backup_id in reversed(own) if _has_all_blobs(target, backup_id)), None)
    old = [backup_id for backup_id in own[: max(0, len(own) - count)] if backup_id != complete]
    for backup_id in old:
        # Remove the manifest first, so that a partly removed backup is never read.
        target.remove(manifest_file(backup_id))
        removed.append(backup_id)
    kept = complete_backups(target)
    for entry in list(target.entries(BACKUPS)):  # This includes what killed backups left behind.
        _, backup_id, *rest = entry.name.split("/")
        if rest and is_backup_id(backup_id) and backup_id not in kept:
            target.remove(entry.name)
    try:
        lists = [_intact_list(target, backup_id) for backup_id in kept]
    except BackupFailed as error:
        return f"No content was removed, because it is unknown what a kept backup needs: {error}"
    _remove_content(target, merge(*(listed_blobs(target, listed) for listed in lists)))
    return None


def _has_all_blobs(target: BackupTarget, backup_id: str) -> bool:
    with suppress(DamagedFile):
        return not read_manifest(target, backup_id).unreadable
    return False


def _intact_list(target: BackupTarget, backup_id: str) -> ManifestFile:
    """Verify a backup's blob list and return its description.

    Damage would otherwise be detected only at the end of the list, after content had been removed.
    """
    listed = read_manifest(target, backup_id).blobs
    if damage := find_damage(target, listed):
        raise DamagedFile(damage)
    return listed


def _remove_content(target: BackupTarget, needed: Iterator[tuple[str, int]]) -> None:
    wanted, previous = next(needed, None), ""
    for entry in target.entries(BLOBS):
        if (blob_id := blob_id_of(entry.name)) is None:
            continue
        if blob_id < previous:
            raise BackupFailed(
                f"{target} lists {entry.name} out of order, so unneeded content cannot be told from needed content. "
                "Use a store that sorts its listings."
            )
        previous = blob_id
        while wanted is not None and wanted[0] < blob_id:
            wanted = next(needed, None)
        if wanted is None or wanted[0] != blob_id:
            target.remove(entry.name)
