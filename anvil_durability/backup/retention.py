"""Removes old backups and the content that only they refer to. Unrelated files in the target are left alone."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from heapq import merge
from itertools import pairwise

from anvil_durability.backup.content.stored_blobs import blob_id_of, listed_blobs
from anvil_durability.backup.last_copies import BackupGaps
from anvil_durability.backup.manifest import (
    BACKUPS,
    BLOBS,
    ManifestFile,
    backup_time,
    is_backup_id,
    manifest_file,
    read_manifest,
)
from anvil_durability.backup.server_keys import first_unusable_key
from anvil_durability.backup.targets.base import BackupFailed, BackupTarget, DamagedFile, read_file
from anvil_durability.backup.verify import find_damage
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing

ServerKeys = tuple[str, Mapping[str, bytes]]
"""The ID of the current server key, and all keys by ID."""


@dataclass(frozen=True, slots=True)
class Retention:
    count: int
    """The number of backups to keep."""
    every_seconds: int | None = None
    """The interval of a schedule, whose repetitions of an incomplete backup must not displace older backups."""

    def is_repeated(self, backup_id: str, next_id: str) -> bool:
        """Return whether two backups fall into the same interval of the schedule."""
        if self.every_seconds is None:
            return False
        first, second = (backup_time(each).timestamp() // self.every_seconds for each in (backup_id, next_id))
        return first == second


@dataclass(slots=True)
class PruneResult:
    removed: list[str] = field(default_factory=list)
    spared: list[str] = field(default_factory=list)
    """Expired backups that stay because newer ones lack content."""
    problem: str | None = None
    """The reason why pruning was incomplete, if it was."""


def prune_backups(target: BackupTarget, own: Sequence[str], retention: Retention, keys: ServerKeys) -> PruneResult:
    """Remove all but the last of the `own` backups.

    Always retain the newest backup that has all its blobs, and the last good copy of each object in a retained backup.
    The caller must own the target, and no backup may be running there. A failure is returned rather than raised: if it
    failed the backup, every retry would displace another old backup.
    """
    result = PruneResult()
    try:
        expired, result.spared = _select(target, own, retention, keys)
        result.problem = _prune(target, own, expired, result.removed)
    except BackupFailed as error:
        result.problem = f"The removal of old backups has stopped: {error}"
    return result


def _select(
    target: BackupTarget, own: Sequence[str], retention: Retention, keys: ServerKeys
) -> tuple[list[str], list[str]]:
    """Return the backups to remove, and those that stay although they have expired."""
    repeated = [backup_id for backup_id, next_id in pairwise(own) if retention.is_repeated(backup_id, next_id)]
    if len(own) <= retention.count and not repeated:
        return [], []
    gaps = BackupGaps(target, own, Envelope(KeyRing(*keys)))
    usable = [each for each in own if not _has_wrong_key(target, each, keys)]
    kept = [each for each in usable if each not in repeated or gaps.is_complete(each)][-retention.count :]
    # Somebody may still have the other key, so such a backup stays as long as the good ones of its time.
    kept += [each for each in own[own.index(kept[0]) :] if each not in usable]
    complete = next((each for each in reversed(usable) if gaps.is_complete(each)), None)
    spared = [] if complete is None or complete in kept else [complete]
    spared += gaps.last_copies([*spared, *kept], [each for each in own if each not in (*kept, *spared)])
    return [each for each in own if each not in (*kept, *spared)], sorted(spared)


def _has_wrong_key(target: BackupTarget, backup_id: str, keys: ServerKeys) -> bool:
    """Return whether a backup has another key under the ID of one of ours. A key that was retired is not wrong."""
    with suppress(DamagedFile):
        known = {name: check for name, check in read_manifest(target, backup_id).keys.items() if name in keys[1]}
        return first_unusable_key(known, *keys, backup_id) is not None
    return False


def _prune(target: BackupTarget, own: Sequence[str], expired: Sequence[str], removed: list[str]) -> str | None:
    """Remove backups, appending their ids to `removed`. Return a reason if their content could not be removed."""
    files = _files_by_backup(target)
    complete = {backup_id for backup_id, names in files.items() if manifest_file(backup_id) in names}
    for backup_id in sorted({*own, *files} - complete):
        if backup_id in own or _has_manifest(target, backup_id):
            raise BackupFailed(
                f"{target} does not list {manifest_file(backup_id)}, so its listings cannot show what is unneeded. "
                "If that happens again, use a store with consistent listings."
            )
    for backup_id in expired:
        # Remove the manifest first, so that a partly removed backup is never read.
        target.remove(manifest_file(backup_id))
        removed.append(backup_id)
    kept = sorted(complete.difference(expired))
    for backup_id in sorted(files.keys() - kept):  # This includes what killed backups left behind.
        for name in files[backup_id]:
            if name != manifest_file(backup_id):
                target.remove(name)
    try:
        lists = [_intact_list(target, backup_id) for backup_id in kept]
    except BackupFailed as error:
        return f"No content was removed, because it is unknown what a kept backup needs: {error}"
    _remove_content(target, merge(*(listed_blobs(target, listed) for listed in lists)))
    return None


def _files_by_backup(target: BackupTarget) -> dict[str, list[str]]:
    files: dict[str, list[str]] = {}
    for entry in target.entries(BACKUPS):
        _, backup_id, *rest = entry.name.split("/")
        if rest and is_backup_id(backup_id):
            files.setdefault(backup_id, []).append(entry.name)
    return files


def _has_manifest(target: BackupTarget, backup_id: str) -> bool:
    try:
        read_file(target, manifest_file(backup_id))
    except DamagedFile:
        return False
    return True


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
