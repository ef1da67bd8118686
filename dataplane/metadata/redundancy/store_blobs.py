"""Finds the blobs that have shards on given stores, without reading the others.

The index `blob_by_store` has a key for each store and period. A period is all IDs with the same first 32 bits.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from uuid import UUID

from dataplane.contracts.storage import BlobRecord
from dataplane.metadata.database.arrays import Int8Array, UuidArray
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import BLOB, columns, statement
from dataplane.metadata.models import BlobRow
from dataplane.metadata.records.rows import BLOB_FIELDS, read_blob

MAX_PERIODS = 64
"""The number of periods that one page may span, which bounds the duration of its query."""
_PERIOD_END = "(left(id::text, 8) || repeat('f', 24))::uuid"

NEXT_PERIODS = statement(
    f"""
    WITH RECURSIVE period (last, number) AS (
        SELECT %(after)s::uuid, 0
        UNION ALL
        SELECT (SELECT {_PERIOD_END} FROM {BLOB} WHERE id > last ORDER BY id LIMIT 1), number + 1
        FROM period WHERE last IS NOT NULL AND number < {MAX_PERIODS}
    )
    SELECT last FROM period WHERE number > 0 AND last IS NOT NULL ORDER BY number
    """
)

# OFFSET 0 keeps the planner from walking the primary key instead.
BLOBS_ON = statement(
    f"""
    SELECT {columns(BlobRow, *BLOB_FIELDS)}
    FROM unnest(%(periods)s::uuid[]) WITH ORDINALITY AS period (last, number), LATERAL (
        SELECT * FROM {BLOB}
        WHERE blob_store_keys(id, stores) && blob_store_keys(last, %(stores)s::bigint[]::smallint[]) OFFSET 0
    ) b
    WHERE id > %(after)s::uuid AND refs > 0 AND (
        %(spare)s::bigint < 0
        OR %(spare)s::bigint = m - (SELECT count(*) FROM unnest(stores) AS one WHERE one = ANY (%(lost)s::bigint[]))
    )
    ORDER BY number, id LIMIT %(limit)s::bigint
    """
)


@dataclass(frozen=True, slots=True)
class BlobSelection:
    """The referenced blobs that have a shard on one of `stores`."""

    stores: Collection[int]
    lost: Collection[int] = ()
    """The stores whose shards count as lost."""
    spare: int | None = None
    """If set, only the blobs that can lose exactly this many further shards are selected."""

    def spare_of(self, blob: BlobRecord) -> int:
        return blob.profile.m - sum(number in self.lost for number in blob.stores)


@dataclass(frozen=True, slots=True)
class BlobPage:
    blobs: Sequence[BlobRecord]
    last: UUID | None
    """The ID after which the next page begins, or None if this is the last page. Any page may be empty."""


async def read_page(pool: MetadataPool, selection: BlobSelection, after: UUID | None, limit: int) -> BlobPage:
    after = after or UUID(int=0)
    periods = [row[0] for row in await pool.read(NEXT_PERIODS, {"after": after})]
    parameters = {
        "periods": UuidArray(periods),
        "stores": Int8Array(sorted(selection.stores)),
        "lost": Int8Array(sorted(selection.lost)),
        "spare": -1 if selection.spare is None else selection.spare,
        "after": after,
        "limit": limit,
    }
    blobs = [read_blob(row) for row in await pool.read(BLOBS_ON, parameters)]
    if len(blobs) == limit:
        return BlobPage(blobs, blobs[-1].id)
    return BlobPage(blobs, periods[-1] if len(periods) == MAX_PERIODS else None)
