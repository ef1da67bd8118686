"""Makes a backup while the nodes run: rows of one instant first, then the content that the target does not have yet.

The lease that keeps others from doing the same also holds the content: see `backup_rows`. The databases' transactions
end before the first blob is read, so a backup that takes hours does not keep them from cleaning up.
Must not know: the command line.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import islice
from typing import Final
from uuid import UUID

from psycopg import sql

from anvil_site.backup.alone import alone
from anvil_site.backup.blob_files import EXTRA_BYTES, write_blob
from anvil_site.backup.instant import one_instant
from anvil_site.backup.manifest import (
    BLOBS,
    File,
    Manifest,
    blob_file,
    complete_backups,
    folder_of,
    new_id,
    read_manifest,
    write_manifest,
)
from anvil_site.backup.packed_files import lines, unpacked
from anvil_site.backup.progress import Progress
from anvil_site.backup.retention import keep_newest
from anvil_site.backup.table_files import write_lines, write_tables
from anvil_site.backup.tables import BLOB_LIST, DATABASES, tables_of, text_of
from anvil_site.backup.target import BackupFailed, Target
from anvil_site.configuration.options import Options
from anvil_site.databases.database_access import urls_by_alias
from anvil_site.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_site.node.inspection import Inspection, local_stores, open_inspection
from dataplane.leases.state import HeldLease
from dataplane.metadata.redundancy.backup_rows import INSTANT, LEASE_NAME, BackupRows
from dataplane.metadata.tasks.lease_rows import LeaseRows
from dataplane.shards.fragments import TooFewFragmentsError

HOLD_SECONDS: Final = 24 * 3600
"""The longest that a backup may keep deleted content from being removed. The next one goes on where it ended."""
_BLOBS_AT_ONCE: Final = 4
_PAGE: Final = 64
_LOOKS: Final = 5
"""At a blob whose shards are moved while it is read."""
_MOST_UNREADABLE: Final = 10_000


async def create(
    options: Options, target: Target, progress: Progress, *, keep: int | None = None
) -> tuple[Manifest, list[str]]:
    """And the ids of those that were removed, where only the newest `keep` are to stay. `progress` counts what is
    written; blobs that the target had are not. Raises `BackupFailed`, `LeaseLostError`, `MetadataUnavailable`."""
    made: list[tuple[Manifest, list[str]]] = []

    async def work(leases: LeaseRows, lease: HeldLease) -> None:
        await asyncio.to_thread(_require_own, target, options.region)
        manifest = await _Backup(options, target, progress, leases, lease).run()
        removed = [] if keep is None else await asyncio.to_thread(keep_newest, target, keep)
        made.append((manifest, removed))

    try:
        async with asyncio.timeout(HOLD_SECONDS) as limit:
            await alone(options, LEASE_NAME, work)
    except TimeoutError:
        if not limit.expired():
            raise
        raise BackupFailed(
            f"not done within {HOLD_SECONDS // 3600} hours, for which deleted content is held: start it again, it goes "
            "on where it ended"
        ) from None
    return made[0]


def _require_own(target: Target, region: str) -> None:
    """The content of another region's backups would be removed with ours."""
    found = complete_backups(target)
    if found and (other := read_manifest(target, found[-1]).region) != region:
        raise BackupFailed(
            f"{target} has backups of the region {other!r}: give the region {region!r} a place of its own"
        )


class _Backup:
    def __init__(
        self, options: Options, target: Target, progress: Progress, leases: LeaseRows, lease: HeldLease
    ) -> None:
        self._options = options
        self._target = target
        self._progress = progress
        self._leases = leases
        self._lease = lease
        self._unreadable: list[str] = []

    async def run(self) -> Manifest:
        await self._hold(None)  # before the instant, so that nothing of it can be gone
        manifest = await asyncio.to_thread(write_rows, self._options, self._target, self._progress)
        await self._hold(manifest.instant)
        stores = await asyncio.to_thread(local_stores, self._options)
        async with open_inspection(self._options, stores) as opened:
            missing = missing_blobs(self._target, manifest.blobs)
            while page := await asyncio.to_thread(lambda: list(islice(missing, _PAGE))):
                await self._copy(page, opened)
        manifest = replace(manifest, unreadable=self._unreadable)
        await asyncio.to_thread(write_manifest, self._target, manifest)
        return manifest

    async def _hold(self, instant: str | None) -> None:
        cursor = {INSTANT: instant}
        if not await self._leases.save_cursor(self._lease.name, self._lease.holder, self._lease.token, cursor):
            raise BackupFailed("the lease of the backup was lost: start it again")

    async def _copy(self, blob_ids: Iterable[UUID], opened: Inspection) -> None:
        waiting = iter(blob_ids)

        async def one_after_another() -> None:
            for blob_id in waiting:
                await self._copy_one(blob_id, opened)

        async with asyncio.TaskGroup() as group:
            for _ in range(_BLOBS_AT_ONCE):
                group.create_task(one_after_another())

    async def _copy_one(self, blob_id: UUID, opened: Inspection) -> None:
        """Looked up each time: repairs and rebalancing move shards meanwhile."""
        rows, places = BackupRows(opened.pool), None
        for _ in range(_LOOKS):
            blob = (await rows.blobs([blob_id])).get(blob_id)
            if blob is None:
                raise BackupFailed(
                    f"blob {blob_id} was removed while the backup needed it: let all nodes run this version, or raise "
                    "DELETE_GRACE_SECONDS above the time that a backup takes"
                )
            if blob.places == places:
                break
            places = blob.places
            try:
                await write_blob(self._target, opened.transport, blob)
            except TooFewFragmentsError:
                continue
            self._progress.blobs += 1
            self._progress.bytes += blob.size
            return
        self._unreadable.append(str(blob_id))
        if len(self._unreadable) > _MOST_UNREADABLE:
            raise BackupFailed(f"more than {_MOST_UNREADABLE:,} blobs cannot be read: see `anvil cluster status`")


def missing_blobs(target: Target, listed: File) -> Iterator[UUID]:
    """Those of the list that the target does not have whole. Both are read once, in the order of the ids."""
    there = target.entries(BLOBS)
    present = next(there, None)
    for line in lines(unpacked(target, listed, None)):
        blob_id, size = line.decode().split("\t")
        name = blob_file(blob_id)
        while present is not None and present.name < name:
            present = next(there, None)
        if present is None or present != (name, int(size) + EXTRA_BYTES):
            yield UUID(blob_id)


def write_rows(options: Options, target: Target, progress: Progress) -> Manifest:
    """Everything but the blobs, as of one instant; the manifest is for the caller to write."""
    with one_instant(urls_by_alias(options), tables_of(GLOBAL_ALIAS)) as instant:
        backup_id = new_id(instant.moment)
        if backup_id in complete_backups(target):
            raise BackupFailed(f"{target} has a backup of this second already: {backup_id}")
        tables = {alias: tables_of(alias) for alias in DATABASES.values()}
        manifest = write_tables(options, instant, target, backup_id, tables=tables, progress=progress)
        listed = text_of(instant.connections[REGIONAL_ALIAS], sql.SQL(BLOB_LIST))
        return replace(manifest, blobs=write_lines(target, f"{folder_of(backup_id)}/blobs.gz", listed, None))
