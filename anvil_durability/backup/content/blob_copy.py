"""Copies blobs from the cluster's stores to a backup target."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from itertools import islice
from typing import Final
from uuid import UUID

from anvil_durability.backup.cluster_stores import UNREADABLE, BackupSource, ClusterStores
from anvil_durability.backup.content.blob_files import verified_content, write_blob
from anvil_durability.backup.content.damaged_packs import save_readable_bodies
from anvil_durability.backup.content.stored_blobs import StoredBlob, mark_damaged, remove_mark
from anvil_durability.backup.progress import BackupProgress
from anvil_durability.backup.targets.base import BackupFailed, BackupTarget, DamagedFile
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.redundancy.backup_rows import BackupRows

_CONCURRENT_BLOBS: Final = 4
_PAGE_SIZE: Final = 64
_MAX_LOOKUPS: Final = 5
"""The maximum number of lookups of a blob whose shards keep moving while it is read."""
_MAX_FAILED: Final = 10_000


@dataclass(slots=True)
class BlobCopyResult:
    replaced: int = 0
    """The number of damaged files that were replaced."""
    unreadable: list[str] = field(default_factory=list)
    """Blobs that have lost too many shards, or that cannot be read from their tier."""
    deleted: list[str] = field(default_factory=list)
    """Blobs that the cluster no longer has."""


async def copy_missing_blobs(
    source: BackupSource, target: BackupTarget, blobs: Iterable[StoredBlob], progress: BackupProgress
) -> BlobCopyResult:
    """Copy the blobs whose files are missing or damaged in the target."""
    wanted = (blob for blob in blobs if not blob.is_usable)
    async with source.open_stores() as opened:
        copier = _Copier(target, opened, Envelope(KeyRing(*source.options.secret_keys)), progress)
        while page := await asyncio.to_thread(lambda: list(islice(wanted, _PAGE_SIZE))):
            waiting = iter(page)
            async with asyncio.TaskGroup() as group:
                for _ in range(_CONCURRENT_BLOBS):
                    group.create_task(copier.copy_each(waiting))
    return copier.result


class _Copier:
    def __init__(
        self, target: BackupTarget, opened: ClusterStores, envelope: Envelope, progress: BackupProgress
    ) -> None:
        self._target = target
        self._stores = opened
        self._envelope = envelope
        self._rows = BackupRows(opened.pool)
        self._progress = progress
        self.result = BlobCopyResult()

    async def copy_each(self, waiting: Iterator[StoredBlob]) -> None:
        for stored in waiting:
            await self._copy(stored)
            if len(self.result.unreadable) + len(self.result.deleted) > _MAX_FAILED:
                raise BackupFailed(f"more than {_MAX_FAILED:,} blobs cannot be read: see `anvil cluster status`")

    async def _copy(self, stored: StoredBlob) -> None:
        blob_id, places = UUID(stored.id), None
        for _ in range(_MAX_LOOKUPS):
            blob = (await self._rows.blobs([blob_id])).get(blob_id)
            if blob is None:
                self.result.deleted.append(stored.id)
                return
            if blob.places == places:
                await save_readable_bodies(self._target, self._stores, self._envelope, blob)
                break
            places = blob.places
            try:
                await write_blob(self._target, self._stores, blob)
            except UNREADABLE:
                continue
            if stored.is_damaged:
                await asyncio.to_thread(self._confirm_repair, stored.id)
                self.result.replaced += 1
            self._progress.blobs += 1
            self._progress.bytes += blob.size
            return
        self.result.unreadable.append(stored.id)

    def _confirm_repair(self, blob_id: str) -> None:
        """Remove a file's damage mark once the new copy has been read back."""
        try:
            for _ in verified_content(self._target, blob_id):
                pass
        except DamagedFile as damage:
            mark_damaged(self._target, blob_id)
            raise BackupFailed(
                f"{self._target} has damaged a file that was just written to it: {damage}. Use another place."
            ) from damage
        remove_mark(self._target, blob_id)
