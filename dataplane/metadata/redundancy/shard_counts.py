"""Counts the shards on each store and those awaiting repair, from the database, over Django's connection.

`COUNT_SHARDS` and `COUNT_LAYOUTS` scan the whole blob table, so they should be run infrequently.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from django.db import connections

from dataplane.contracts.storage import RepairReason
from dataplane.erasure.stripes import FRAME_HEAD_BYTES, SEAL_BYTES, SHARD_HEADER_BYTES
from dataplane.metadata.database.tables import BLOB, TASK, Statement, statement
from dataplane.metadata.tasks.kinds import TaskKind

# This matches `StripeLayout.shard_bytes` to within a few bytes per segment.
_SEGMENTS = "ceil(b.size::float8 / b.segment_bytes)"
_CHUNKS = "ceil(b.size::float8 / coalesce(b.chunk_bytes, b.segment_bytes))"
_SHARD_BYTES = f"""
    ({SHARD_HEADER_BYTES} + {FRAME_HEAD_BYTES} * {_SEGMENTS} + ceil((b.size + {SEAL_BYTES} * {_CHUNKS}) / b.k))
"""
_NEEDED_SHARDS = "CASE WHEN b.size > 0 THEN b.k ELSE 0 END"

# The subquery has one row per shard, and blobs are counted by their first shard. `spare` is the number of further
# shards that a blob can lose.
COUNT_SHARDS = statement(
    f"""
    SELECT store, m, spare, count(*), sum(shard_bytes)::bigint, count(*) FILTER (WHERE shard = 1)
    FROM (
        SELECT
            unnest(b.stores) AS store, generate_subscripts(b.stores, 1) AS shard, b.m, {_SHARD_BYTES} AS shard_bytes,
            CASE WHEN b.stores && %(lost)s::bigint[]::smallint[] THEN (
                SELECT count(*) FROM unnest(b.stores) AS one WHERE one <> ALL (%(lost)s::bigint[]::smallint[])
            ) - {_NEEDED_SHARDS} END AS spare
        FROM {BLOB} b WHERE b.refs > 0
    ) AS shard
    GROUP BY store, m, spare
    """
)


def _count_layouts(source: str, is_intact: str) -> Statement:
    """Build a statement that groups blobs by their intact shards per node. `nodes` is indexed by store number.

    OFFSET 0 hides the variety of `stores` from the planner, which would otherwise sort all rows to group them.
    """
    return statement(
        f"""
        SELECT k, m, per_node, count(*), sum(size)::bigint
        FROM (
            SELECT b.k, b.m, b.size, ARRAY(
                SELECT count(*) FROM unnest(b.stores) WITH ORDINALITY AS shard (store, position)
                WHERE store <> ALL (%(lost)s::bigint[]::smallint[]) AND {is_intact}
                GROUP BY coalesce((%(nodes)s::bigint[])[store], -store) ORDER BY 1 DESC
            ) AS per_node
            FROM {source} WHERE b.refs > 0 AND cardinality(b.stores) > 0 OFFSET 0
        ) AS layout
        GROUP BY k, m, per_node
        """
    )


COUNT_LAYOUTS = _count_layouts(f"{BLOB} b", "true")
COUNT_QUEUED_LAYOUTS = _count_layouts(
    f"""{TASK} t JOIN {BLOB} b
        ON b.id = (t.payload ->> 'blob_id')::uuid AND t.kind = '{TaskKind.REPAIR_BLOB}' AND NOT t.dead""",
    f"coalesce(t.payload -> 'shards' ->> (position - 1)::text = '{RepairReason.MOVED}', true)",
)

_NAMED_SHARDS = f"""
    {TASK} t
    JOIN {BLOB} b ON b.id = (t.payload ->> 'blob_id')::uuid AND b.refs > 0,
    jsonb_each_text(
        CASE jsonb_typeof(t.payload -> 'shards') WHEN 'object' THEN t.payload -> 'shards' ELSE '{{}}' END
    ) AS shard (index, reason)
    WHERE t.kind = '{TaskKind.REPAIR_BLOB}' AND NOT t.dead
        AND b.stores[shard.index::int + 1] <> ALL (%(lost)s::bigint[]::smallint[])
"""
"""The SQL for the shards named in repair tasks. Shards on lost stores are excluded and counted separately."""

COUNT_QUEUED_BY_STORE = statement(
    f"""
    SELECT b.stores[shard.index::int + 1], shard.reason, count(*)
    FROM {_NAMED_SHARDS}
    GROUP BY 1, 2
    """
)

COUNT_QUEUED_SHARDS = statement(
    f"""
    SELECT shard.reason, count(*), sum({_SHARD_BYTES})::bigint
    FROM {_NAMED_SHARDS}
    GROUP BY 1
    """
)

# A blob on a lost store is already counted as degraded, but its queued repairs further reduce its spare shards.
DEGRADED_BY_REPAIRS = statement(
    f"""
    SELECT
        count(*) FILTER (WHERE NOT on_lost),
        count(*) FILTER (WHERE spare <= 0 AND (before > 0 OR NOT on_lost)),
        count(*) FILTER (WHERE spare < 0 AND (before >= 0 OR NOT on_lost))
    FROM (
        SELECT blob.on_lost, blob.before, blob.before - blob.named AS spare
        FROM (
            SELECT
                b.id, b.stores && %(lost)s::bigint[]::smallint[] AS on_lost, count(*) AS named,
                (SELECT count(*) FROM unnest(b.stores) AS one WHERE one <> ALL (%(lost)s::bigint[]::smallint[]))
                    - {_NEEDED_SHARDS} AS before
            FROM {_NAMED_SHARDS} AND shard.reason <> '{RepairReason.MOVED}'
            GROUP BY b.id
        ) AS blob
    ) AS short
    """
)


@dataclass(frozen=True, slots=True)
class ShardTotal:
    shards: int = 0
    bytes: int = 0
    """The approximate total size of the shard files."""

    def __add__(self, other: ShardTotal) -> ShardTotal:
        return ShardTotal(self.shards + other.shards, self.bytes + other.bytes)


@dataclass(frozen=True, slots=True)
class DegradedCounts:
    """The numbers of blobs with missing shards, by severity. Each count is a subset of the previous one."""

    degraded: int = 0
    """The number of blobs that lack at least one shard."""
    no_redundancy: int = 0
    """The number of blobs that cannot tolerate the loss of another shard."""
    unreadable: int = 0

    def __add__(self, other: DegradedCounts) -> DegradedCounts:
        return DegradedCounts(
            self.degraded + other.degraded,
            self.no_redundancy + other.no_redundancy,
            self.unreadable + other.unreadable,
        )


NONE_DEGRADED = DegradedCounts()


@dataclass(frozen=True, slots=True)
class ShardCounts:
    stores: Mapping[int, ShardTotal]
    """The amount held per store number. Stores without shards are omitted."""
    parity: Mapping[int, Mapping[int, int]]
    """The shard counts of each store, grouped by the number of parity shards of their blobs."""
    short: DegradedCounts
    """The blobs that lack shards because of lost stores."""


def count_shards(lost: Collection[int] = (), alias: str = "regional") -> ShardCounts:
    """Count the shards and bytes on each store, and the blobs that are degraded because of the `lost` stores.

    Raises `django.db.Error`.
    """
    stores: dict[int, ShardTotal] = {}
    parity: dict[int, dict[int, int]] = {}
    short = NONE_DEGRADED
    with connections[alias].cursor() as cursor:
        cursor.execute(COUNT_SHARDS.decode(), {"lost": sorted(lost)})
        for store, m, spare, shards, size, blobs in cursor.fetchall():
            stores[store] = stores.get(store, ShardTotal()) + ShardTotal(int(shards), int(size))
            of_store = parity.setdefault(store, {})
            of_store[m] = of_store.get(m, 0) + shards
            if spare is not None:
                short += DegradedCounts(blobs, blobs * (spare <= 0), blobs * (spare < 0))
    return ShardCounts(stores, parity, short)


class LayoutCount(NamedTuple):
    """The blobs that have the same profile and the same numbers of intact shards per node, in descending order."""

    k: int
    m: int
    per_node: tuple[int, ...]
    blobs: int
    data_bytes: int

    @property
    def spare(self) -> int:
        return sum(self.per_node) - self.k


def count_layouts(node_by_store: Mapping[int, int], lost: Collection[int]) -> list[LayoutCount]:
    """Count all blobs by layout, without their shards on `lost` stores. Raises `django.db.Error`."""
    return _layouts(COUNT_LAYOUTS, node_by_store, lost)


def layouts_awaiting_repair(node_by_store: Mapping[int, int], lost: Collection[int]) -> list[LayoutCount]:
    """Count the blobs with a queued repair by layout, without their damaged shards. Raises `django.db.Error`."""
    return _layouts(COUNT_QUEUED_LAYOUTS, node_by_store, lost)


def _layouts(query: Statement, node_by_store: Mapping[int, int], lost: Collection[int]) -> list[LayoutCount]:
    nodes = [node_by_store.get(number, -number) for number in range(1, max(node_by_store, default=0) + 1)]
    with connections["regional"].cursor() as cursor:
        cursor.execute(query.decode(), {"nodes": nodes, "lost": sorted(lost)})
        return sorted(LayoutCount(k, m, tuple(per_node), *totals) for k, m, per_node, *totals in cursor.fetchall())


def shards_awaiting_repair(lost: Collection[int] = (), alias: str = "regional") -> Mapping[RepairReason, ShardTotal]:
    """Return the shards awaiting repair by reason, excluding those on `lost` stores. Raises `django.db.Error`."""
    with connections[alias].cursor() as cursor:
        cursor.execute(COUNT_QUEUED_SHARDS.decode(), {"lost": sorted(lost)})
        known = set(RepairReason)
        return {
            RepairReason(reason): ShardTotal(int(count), int(size))
            for reason, count, size in cursor.fetchall()
            if reason in known
        }


def awaiting_repair_by_store(alias: str = "regional") -> Counter[tuple[int, str]]:
    """Count the queued shards by store number and `RepairReason`. Raises `django.db.Error`."""
    with connections[alias].cursor() as cursor:
        cursor.execute(COUNT_QUEUED_BY_STORE.decode(), {"lost": []})
        return Counter({(number, reason): count for number, reason, count in cursor.fetchall()})


def stores_awaiting_repair(queued: Counter[tuple[int, str]]) -> frozenset[int]:
    """Return the numbers of the stores whose missing or corrupt shards are queued."""
    return frozenset(number for number, reason in queued if reason in (RepairReason.MISSING, RepairReason.CORRUPT))


def degraded_awaiting_repair(lost: Collection[int] = (), alias: str = "regional") -> DegradedCounts:
    """Count the blobs that are degraded by shards awaiting repair. Raises `django.db.Error`.

    Each severity excludes the blobs that the `lost` stores alone put there, so the result can be added to the counts
    from `count_shards`.
    """
    with connections[alias].cursor() as cursor:
        cursor.execute(DEGRADED_BY_REPAIRS.decode(), {"lost": sorted(lost)})
        [row] = cursor.fetchall()
    return DegradedCounts(*map(int, row))
