"""Maintains each bucket's version and byte counts from the journal, so that object writes update no counter."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

from dataplane.contracts.tenant_limits import QuotaUsage
from dataplane.metadata.database.arrays import Int8Array
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import (
    BUCKET_USAGE,
    COMPRESSION_CHANGE,
    COMPRESSION_SAVING,
    JOURNAL,
    JOURNAL_CURSOR,
    PERSONALDB_GROUP,
    UPLOAD,
    UPLOAD_PART,
    VECTOR_BUCKET,
    VECTOR_INDEX,
    statement,
)
from dataplane.metadata.journal.horizon import ANY_TIME, with_time_bounds
from dataplane.metadata.journal.journal_reader import (
    IN_PAGE,
    JournalRange,
    JournalReader,
    page_bounds,
    prune_partitions,
)
from dataplane.metadata.journal.usage_recount import is_recount_pending, recount
from dataplane.metadata.tasks.lease_guard import Lease

NAME = "usage"

APPLY = statement(
    f"""
    INSERT INTO {BUCKET_USAGE} AS u (bucket_id, versions, bytes)
    SELECT bucket_id, sum(versions_delta), sum(bytes_delta) FROM {JOURNAL}
    WHERE {IN_PAGE}
    GROUP BY bucket_id ORDER BY bucket_id
    ON CONFLICT (bucket_id) DO UPDATE SET
        versions = u.versions + excluded.versions, bytes = u.bytes + excluded.bytes, updated = clock_timestamp()
    """
)

ADD_SAVINGS = statement(
    f"""
    WITH gone AS (
        DELETE FROM {COMPRESSION_CHANGE}
        WHERE id = ANY (ARRAY(SELECT id FROM {COMPRESSION_CHANGE} ORDER BY id LIMIT %(limit)s::bigint))
        RETURNING bucket_id, saved_bytes
    )
    , added AS (
        INSERT INTO {COMPRESSION_SAVING} AS s (bucket_id, saved_bytes)
        SELECT bucket_id, sum(saved_bytes) FROM gone GROUP BY bucket_id ORDER BY bucket_id
        ON CONFLICT (bucket_id) DO UPDATE SET saved_bytes = s.saved_bytes + excluded.saved_bytes
    )
    SELECT count(*) FROM gone
    """
)

READ = statement(
    f"""
    SELECT bucket_id, versions, bytes FROM {BUCKET_USAGE} WHERE bucket_id = ANY (%(bucket_ids)s::bigint[])
    """
)

SINCE = statement(f"SELECT position_created, now() FROM {JOURNAL_CURSOR} WHERE name = 'usage'")

# Current usage is the sum of the roll-up, later journal rows, the parts of open uploads and PersonalDB entries.
# The journal's conditions match only its index `journal_usage`, so other buckets' changes are never read.
CURRENT_USAGE = statement(
    f"""
    SELECT coalesce(sum(held.versions), 0)::bigint, coalesce(sum(held.bytes), 0)::bigint FROM (
        SELECT versions, bytes FROM {BUCKET_USAGE} WHERE bucket_id = ANY (%(bucket_ids)s::bigint[])
        UNION ALL
        SELECT recent.* FROM unnest(%(bucket_ids)s::bigint[]) AS wanted, LATERAL (
            SELECT sum(versions_delta), sum(bytes_delta) FROM {JOURNAL}
            WHERE {ANY_TIME} AND (bytes_delta <> 0 OR versions_delta <> 0) AND bucket_id <= wanted
                AND (bucket_id, xid, id) > (
                    wanted,
                    coalesce((SELECT position_xid FROM {JOURNAL_CURSOR} WHERE name = 'usage'), '0'::xid8),
                    coalesce((SELECT position_id FROM {JOURNAL_CURSOR} WHERE name = 'usage'), 0)
                )
        ) recent
        UNION ALL
        SELECT 0, (SELECT sum(size) FROM {UPLOAD_PART} WHERE upload_row_id = u.id)
        FROM unnest(%(bucket_ids)s::bigint[]) AS wanted, LATERAL (
            SELECT id FROM {UPLOAD} WHERE bucket_id = wanted AND completed IS NULL OFFSET 0
        ) u
        UNION ALL
        SELECT 0, held_bytes FROM {PERSONALDB_GROUP} WHERE bucket_id = ANY (%(bucket_ids)s::bigint[])
    ) held
    """
)

VECTOR_BYTES = statement(
    f"""
    SELECT coalesce(sum(i.stored_bytes), 0)::bigint FROM {VECTOR_BUCKET} b JOIN {VECTOR_INDEX} i ON i.bucket_id = b.id
    WHERE b.tenant_id = %(tenant_id)s::bigint
    """
)


@dataclass(frozen=True, slots=True)
class BucketUsage:
    """A bucket's usage as of the last journal row that was added to the totals.

    Delete markers count as empty versions. Upload parts do not count.
    """

    bucket_id: int
    versions: int
    bytes: int


class UsageRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool
        self._reader = JournalReader(pool, NAME)

    async def is_due(self) -> bool:
        """Return whether `catch_up` has any work to do."""
        return await self._reader.has_rows(await self._reader.stretch()) or await is_recount_pending(self._pool)

    async def catch_up(self, lease: Lease, *, limit: int = 10_000) -> None:
        """Add the unread journal rows to the totals, `limit` rows at a time, then run any pending recount.

        Raises `LeaseLostError` if the lease was lost.
        """
        stretch = await self._reader.stretch()
        while await self._reader.has_rows(stretch):
            page = await self._reader.first_page(stretch, limit=limit)
            if await self._reader.move(lease, page, partial(_apply, page=page)):
                stretch = stretch._replace(after=page.last)
            else:
                stretch = await self._reader.stretch()
        await recount(self._pool, lease)
        # A saving changes only together with a journal row or a restore, so `is_due` need not look for it.
        while (await self._pool.fetch(ADD_SAVINGS, {"limit": limit}))[0][0] == limit:
            pass

    async def of(self, bucket_ids: list[int]) -> dict[int, BucketUsage]:
        """Return the usage of the given buckets by id. Buckets that never held anything are omitted."""
        rows = await self._pool.read(READ, {"bucket_ids": Int8Array(bucket_ids)})
        return {row[0]: BucketUsage(*row) for row in rows}

    async def held(self, bucket_ids: Sequence[int]) -> QuotaUsage:
        """Return the buckets' combined current usage, including upload parts and changes since the last roll-up."""
        found = await self._pool.read(SINCE, {})
        held = with_time_bounds(CURRENT_USAGE, *found[0], until_now=True) if found else CURRENT_USAGE
        [row] = await self._pool.read(held, {"bucket_ids": Int8Array(bucket_ids)})
        return QuotaUsage(*row)

    async def vector_bytes(self, tenant_id: int) -> int:
        """Return the current size of the vectors in the tenant's vector buckets."""
        [(size,)] = await self._pool.read(VECTOR_BYTES, {"tenant_id": tenant_id})
        return int(size)


async def _apply(connection: Connection, page: JournalRange) -> None:
    await connection.execute(prune_partitions(APPLY, page), page_bounds(page))
