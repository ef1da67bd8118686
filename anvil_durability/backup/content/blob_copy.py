"""Copies blobs from the cluster's stores to a backup target."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import aclosing
from dataclasses import dataclass, field
from typing import Any, Final
from uuid import UUID

from anvil_durability.backup.cluster_stores import UNREADABLE, BackupSource, ClusterStores
from anvil_durability.backup.content.blob_files import verified_content, write_blob
from anvil_durability.backup.content.damaged_packs import save_readable_bodies
from anvil_durability.backup.content.stored_blobs import StoredBlob, mark_damaged, remove_mark
from anvil_durability.backup.progress import BackupProgress
from anvil_durability.backup.targets.base import BackupFailed, BackupTarget, DamagedFile
from dataplane.contracts.storage import BlobRecord
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.redundancy.backup_rows import BackupRows
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tasks.lease_guard import Lease
from dataplane.metadata.tasks.shared_batch_rows import SharedBatchRows
from dataplane.shards.reading.fragments import FragmentsTimedOutError
from dataplane.tasks.registry import TaskPayload
from dataplane.tasks.shared_batches import Counts, run_batches, split_batches

CONCURRENT_BLOBS: Final = 4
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
    timed_out: list[str] = field(default_factory=list)
    """Blobs whose stores did not respond in time, even on a second attempt. They may be intact."""

    @property
    def problems(self) -> list[str]:
        """The message about the blobs that timed out, if there are any."""
        if not self.timed_out:
            return []
        return [
            f"The stores did not respond in time for {len(self.timed_out):,} of the blobs, such as "
            f"{self.timed_out[0]}. That content was not copied, but may be intact. Check `anvil cluster status`, "
            "and make another backup."
        ]


@dataclass(frozen=True, slots=True)
class CopySharing:
    """Lets a backup offer batches of blobs to the other nodes of a cluster, and check the files that they wrote."""

    lease: Lease
    sealed_place: list[str]
    list_again: Callable[[], Iterable[StoredBlob]]


async def copy_missing_blobs(
    source: BackupSource,
    target: BackupTarget,
    blobs: Iterable[StoredBlob],
    progress: BackupProgress,
    sharing: CopySharing | None = None,
) -> BlobCopyResult:
    """Copy the blobs whose files are missing, damaged or archived in the target."""
    async with source.open_stores() as opened:
        copier = BlobCopier(target, opened, Envelope(KeyRing(*source.options.secret_keys)), progress)
        await copier.copy_missing(blobs, sharing if opened.transport.spans_nodes else None)
    return copier.result


class BlobCopier:
    def __init__(
        self,
        target: BackupTarget,
        opened: ClusterStores,
        envelope: Envelope,
        progress: BackupProgress,
        in_thread: Callable[..., Awaitable[Any]] = asyncio.to_thread,
    ) -> None:
        self._in_thread = in_thread
        self._target = target
        self._stores = opened
        self._envelope = envelope
        self._rows = BackupRows(opened.pool)
        self._progress = progress
        self._postponed: list[StoredBlob] = []
        """The blobs that have timed out once. They are tried again after all others."""
        self.result = BlobCopyResult()

    async def copy_missing(self, blobs: Iterable[StoredBlob], sharing: CopySharing | None) -> None:
        """Copy the blobs that have no usable file. Another node's file counts only once this process has listed it."""
        pages = split_batches((blob for blob in blobs if not blob.is_usable), lambda blob: blob.size)

        async def batches() -> AsyncIterator[TaskPayload]:
            while page := await asyncio.to_thread(lambda: next(pages, None)):
                blobs = [(blob.id, blob.modified, blob.is_damaged, blob.size) for blob in page]
                yield {"blobs": blobs, "place": sharing.sealed_place if sharing else None}

        rows, was_shared = SharedBatchRows(self._stores.pool, TaskKind.BACK_UP_BLOBS), False
        async with aclosing(
            run_batches(batches(), self.copy_batch, rows, sharing.lease if sharing else None)
        ) as results:
            async for _, counts in results:
                if counts:
                    was_shared = True
                    self._progress.blobs += counts["blobs"]
                    self._progress.bytes += counts["bytes"]
                    self.result.replaced += counts["replaced"]
        postponed, self._postponed = self._postponed, []
        for page in split_batches(postponed, lambda blob: blob.size):
            await self._copy_all(page, is_retry=True)
        if sharing is not None and was_shared:
            failed = {*self.result.unreadable, *self.result.deleted, *self.result.timed_out}
            await self.copy_missing((blob for blob in sharing.list_again() if blob.id not in failed), None)

    async def copy_batch(self, batch: TaskPayload) -> Counts:
        """Copy a batch in this process. It returns no counts, because they go to `result` and the progress."""
        await self._copy_all([StoredBlob(*fields) for fields in batch["blobs"]], is_retry=False)
        return {}

    async def _copy_all(self, blobs: list[StoredBlob], *, is_retry: bool) -> None:
        records, waiting = await self._rows.blobs([UUID(blob.id) for blob in blobs]), iter(blobs)

        async def copy_each() -> None:
            for stored in waiting:
                await self._copy(stored, records.get(UUID(stored.id)), is_retry=is_retry)
                failed = (self.result.unreadable, self.result.deleted, self.result.timed_out)
                if sum(map(len, failed)) + len(self._postponed) > _MAX_FAILED:
                    raise BackupFailed(f"more than {_MAX_FAILED:,} blobs cannot be read: see `anvil cluster status`")

        async with asyncio.TaskGroup() as group:
            for _ in range(CONCURRENT_BLOBS):
                group.create_task(copy_each())

    async def _copy(self, stored: StoredBlob, blob: BlobRecord | None, *, is_retry: bool) -> None:
        places, is_timeout = None, False
        for _ in range(_MAX_LOOKUPS):
            if blob is None:
                self.result.deleted.append(stored.id)
                return
            if blob.places == places:
                await save_readable_bodies(self._target, self._stores, self._envelope, blob)
                break
            places = blob.places
            try:
                await write_blob(self._target, self._stores, blob, self._in_thread)
            except UNREADABLE as error:
                is_timeout = isinstance(error, FragmentsTimedOutError)
                if is_timeout and not is_retry:
                    self._postponed.append(stored)
                    return
                blob = (await self._rows.blobs([blob.id])).get(blob.id)
                continue
            if stored.is_damaged:
                await self._in_thread(self._confirm_repair, stored.id)
                self.result.replaced += 1
            self._progress.blobs += 1
            self._progress.bytes += blob.size
            return
        (self.result.timed_out if is_timeout else self.result.unreadable).append(stored.id)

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
