"""Finds the old backups that hold the last good copy of an object.

An object changes its blob when it is packed, so an older backup can have what a newer one lacks.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Sequence
from contextlib import suppress
from heapq import merge
from itertools import groupby, islice
from typing import Final

from anvil_durability.backup.affected_objects import saved_versions
from anvil_durability.backup.content.stored_blobs import find_files, listed_blobs
from anvil_durability.backup.manifest import Manifest, read_manifest
from anvil_durability.backup.rows.saved_tables import SavedTables
from anvil_durability.backup.targets.base import BackupFailed, BackupTarget, DamagedFile
from anvil_durability.backup.verify import find_damage
from dataplane.crypto.envelope import Envelope

_MAX_LACKING: Final = 250_000
"""The number of missing files or objects from which nothing is removed. It bounds the memory that is needed."""


class BackupGaps:
    """The content that some backups lack. All methods block, and may raise `BackupFailed`."""

    def __init__(self, target: BackupTarget, backup_ids: Sequence[str], envelope: Envelope) -> None:
        self._target = target
        self._envelope = envelope
        self._manifests: dict[str, Manifest] = {}
        """The backups whose manifest and list of blobs are intact."""
        for backup_id in backup_ids:
            with suppress(DamagedFile):
                if find_damage(target, (manifest := read_manifest(target, backup_id)).blobs) is None:
                    self._manifests[backup_id] = manifest
        listed = merge(*(listed_blobs(target, each.blobs) for each in self._manifests.values()))
        files = find_files(target, (blob for blob, _ in groupby(listed)))
        self._unusable = set(islice((blob.id for blob in files if not blob.is_usable), _MAX_LACKING))
        _require_few(self._unusable)

    def is_complete(self, backup_id: str) -> bool:
        return backup_id in self._manifests and not self._lacking_blobs(backup_id)

    def last_copies(self, kept: Sequence[str], expired: Sequence[str]) -> list[str]:
        """Return the newest `expired` backups that have objects which a `kept` backup lists and none of them has."""
        wanted: set[bytes] = set()
        incomplete = [each for each in kept if each in self._manifests and not self.is_complete(each)]
        for backup_id in incomplete:
            with suppress(BackupFailed):  # A backup that cannot be opened promises nothing.
                wanted.update(islice(self._contents(backup_id, intact=False), _MAX_LACKING))
            _require_few(wanted)
        for backup_id in reversed(kept):
            with suppress(BackupFailed):
                wanted -= self._find(backup_id, wanted)
        spared = []
        for backup_id in reversed(expired):
            try:
                found = self._find(backup_id, wanted)
            except BackupFailed:  # It may only need a server key that the nodes no longer have.
                spared.append(backup_id)
                continue
            if found:
                spared.append(backup_id)
                wanted -= found
        return sorted(spared)

    def _find(self, backup_id: str, wanted: set[bytes]) -> set[bytes]:
        if not wanted or backup_id not in self._manifests:
            return set()
        return {content for content in self._contents(backup_id, intact=True) if content in wanted}

    def _lacking_blobs(self, backup_id: str) -> set[str]:
        manifest = self._manifests[backup_id]
        unlisted, lacking = set(manifest.unreadable), set()
        if self._unusable or unlisted:
            for blob_id, _ in listed_blobs(self._target, manifest.blobs):
                unlisted.discard(blob_id)  # A later backup may have copied it.
                if blob_id in self._unusable:
                    lacking.add(blob_id)
        return lacking | unlisted

    def _contents(self, backup_id: str, *, intact: bool) -> Iterator[bytes]:
        """Yield a digest for the content of each intact or lacking version. It does not change with a rename."""
        tables = SavedTables(self._target, self._manifests[backup_id], self._envelope)
        for row, is_intact in saved_versions(self._target, tables, self._lacking_blobs(backup_id)):
            if is_intact == intact:
                yield hashlib.blake2b(
                    f"{row['bucket_id']} {row['size']} {row['etag']}".encode(), digest_size=16
                ).digest()


def _require_few(lacking: set[str] | set[bytes]) -> None:
    if len(lacking) >= _MAX_LACKING:
        raise BackupFailed(f"the backups lack {_MAX_LACKING:,} files or objects, or more. Run `anvil backup verify`.")
