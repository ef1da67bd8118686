"""Queries for store sweeps: looking up blobs, paging through all of them, and barring ids that have no row.

A file whose blob has no row is either an orphan or part of a write that is about to commit, and its age cannot reliably
distinguish the two. Its id is therefore *barred* before the file is removed: a row without references is inserted under
the id that the commit would need. Whichever insert comes second detects the other.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final
from uuid import UUID

import psycopg

from dataplane.contracts.storage import BlobRecord
from dataplane.metadata.database.arrays import UuidArray
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import BLOB, TASK, columns, statement
from dataplane.metadata.models import BlobRow
from dataplane.metadata.records.rows import BLOB_FIELDS, read_blob
from dataplane.metadata.redundancy.repair_rows import RepairRows
from dataplane.metadata.redundancy.store_blobs import BlobPage, BlobSelection, read_page
from dataplane.metadata.tasks.kinds import TaskKind

FIND_BLOBS = statement(
    f"""
    SELECT {columns(BlobRow, *BLOB_FIELDS, "refs")} FROM {BLOB}
    WHERE id = ANY (%(shards_ids)s::uuid[]) AND coded_as IS NULL
    UNION ALL
    SELECT {columns(BlobRow, *BLOB_FIELDS, "refs")} FROM {BLOB}
    WHERE coded_as IS NOT NULL AND coded_as = ANY (%(shards_ids)s::uuid[])
    """
)

NEXT_BLOBS = statement(
    f"""
    SELECT {columns(BlobRow, *BLOB_FIELDS, "refs")} FROM {BLOB}
    WHERE id > %(after)s::uuid ORDER BY id LIMIT %(limit)s::bigint
    """
)

# A re-encoded blob still occupies its original id, so no write can use that id for files again.
BAR_BLOBS = statement(
    f"""
    WITH barred AS (
        INSERT INTO {BLOB} (id, size, segment_bytes, refs, k, m, stores)
        SELECT id, 0, 1, 0, 1, 0, '{{}}'::smallint[] FROM unnest(%(blob_ids)s::uuid[]) AS unknown (id)
        ON CONFLICT (id) DO NOTHING
        RETURNING id
    )
    , task AS (
        INSERT INTO {TASK} (kind, payload, key, due)
        SELECT '{TaskKind.DELETE_OBJECT}', jsonb_build_object('blob_id', id), id::text,
            clock_timestamp() + make_interval(secs => %(keep_seconds)s::float8)
        FROM barred
        ON CONFLICT DO NOTHING
    )
    SELECT id FROM barred
    UNION ALL
    SELECT id FROM {BLOB} b
    WHERE id = ANY (%(blob_ids)s::uuid[]) AND coded_as IS NOT NULL
        AND NOT EXISTS (SELECT FROM {BLOB} other WHERE other.coded_as = b.id)
    """
)

REQUEUE_DELETION = statement(
    f"""
    INSERT INTO {TASK} (kind, payload, key)
    SELECT '{TaskKind.DELETE_OBJECT}', jsonb_build_object('blob_id', b.id), b.id::text
    FROM {BLOB} b
    WHERE b.id = ANY (%(blob_ids)s::uuid[]) AND b.refs = 0
    ON CONFLICT DO NOTHING
    """
)

COUNT_REPAIRS = statement(
    f"""
    SELECT count(*) FROM (
        SELECT FROM {TASK} WHERE kind = '{TaskKind.REPAIR_BLOB}' AND NOT dead AND priority <= %(max_spare)s::bigint
        LIMIT %(limit)s::bigint
    ) AS waiting
    """
)

# Restoring a dump gives the tables new OIDs. A point-in-time recovery or a failover begins a new timeline.
_RESTORE_MARK: Final = f"SELECT concat_ws('/', '{BLOB}'::regclass::oid, '{TASK}'::regclass::oid"
LINEAGE = statement(f"{_RESTORE_MARK})")
LINEAGE_WITH_TIMELINE = statement(f"{_RESTORE_MARK}, left(pg_walfile_name(pg_current_wal_lsn()), 8))")


@dataclass(frozen=True, slots=True)
class KnownBlob:
    """A blob and its reference count. A blob without references is awaiting deletion."""

    blob: BlobRecord
    refs: int

    def names(self, store: int, index: int) -> bool:
        """Return whether shard `index` belongs on `store`."""
        return index < len(self.blob.stores) and self.blob.stores[index] == store


class RepairScanRows:
    """Reads and updates blob rows for store sweeps. Each process has one instance."""

    def __init__(self, pool: MetadataPool, *, has_safe_failovers: bool = False) -> None:
        """`has_safe_failovers` says that a new primary has every commit, as it does in a database that nodes run."""
        self._pool = pool
        self._lineage = LINEAGE if has_safe_failovers else LINEAGE_WITH_TIMELINE

    async def lineage(self) -> str:
        """Return a value that changes when the database is replaced by a copy that may be older."""
        try:
            [(found,)] = await self._pool.read(self._lineage, {})
        except psycopg.ProgrammingError, psycopg.NotSupportedError, psycopg.errors.ObjectNotInPrerequisiteState:
            [(found,)] = await self._pool.read(LINEAGE, {})  # Some managed servers do not expose their WAL.
        return str(found)

    async def blobs(self, shards_ids: Sequence[UUID]) -> Mapping[UUID, KnownBlob]:
        """Return the blobs whose shard files are named with the given ids, keyed by those ids."""
        if not shards_ids:
            return {}
        rows = await self._pool.read(FIND_BLOBS, {"shards_ids": UuidArray(shards_ids)})
        return {known.blob.shards_id: known for known in map(_known, rows)}

    async def page(self, after: UUID | None, limit: int) -> list[KnownBlob]:
        """Return the next `limit` blobs after `after`, in id order."""
        rows = await self._pool.read(NEXT_BLOBS, {"after": after or UUID(int=0), "limit": limit})
        return [_known(row) for row in rows]

    async def blobs_on(self, selection: BlobSelection, after: UUID | None, limit: int) -> BlobPage:
        """Return up to `limit` of the selected blobs after `after`, in id order."""
        return await read_page(self._pool, selection, after, limit)

    async def bar(self, blob_ids: Sequence[UUID], *, keep_seconds: float) -> frozenset[UUID]:
        """Prevent blobs that have no row from being committed, and return the ids for which that succeeded.

        The bar lasts `keep_seconds`. No writer is expected to pause for longer between writing shards and committing.
        """
        rows = await self._pool.fetch(BAR_BLOBS, {"blob_ids": UuidArray(blob_ids), "keep_seconds": keep_seconds})
        return frozenset(row[0] for row in rows)

    async def move_shards(self, blob: BlobRecord, stores: Sequence[int]) -> bool:
        return await RepairRows(self._pool).move_shards(blob, stores)

    async def requeue_deletion(self, blob_ids: Sequence[UUID]) -> int:
        """Enqueue a DeleteObject task for each unreferenced blob that lacks one, and return the number added."""
        return await self._pool.execute(REQUEUE_DELETION, {"blob_ids": UuidArray(blob_ids)})

    async def waiting_repairs(self, limit: int, max_spare: int | None = None) -> int:
        """Return the number of live RepairBlob tasks with at most `max_spare` spare shards, capped at `limit`."""
        [(count,)] = await self._pool.read(
            COUNT_REPAIRS, {"limit": limit, "max_spare": sys.maxsize if max_spare is None else max_spare}
        )
        return int(count)


def _known(row: Sequence[Any]) -> KnownBlob:
    return KnownBlob(read_blob(row[: len(BLOB_FIELDS)]), row[len(BLOB_FIELDS)])
