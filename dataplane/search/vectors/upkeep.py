"""Maintains vector indexes: builds an HNSW graph for each large index, and removes deleted indexes."""

from __future__ import annotations

import logging
from typing import Final

from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import VECTOR_INDEX, VECTOR_ITEM, Statement, statement
from dataplane.search.vectors.nearest import half_precision
from dataplane.search.vectors.values import DistanceMetric, VectorIndex, VectorIndexMode

logger = logging.getLogger("dataplane.search.vectors.upkeep")

GRAPH_THRESHOLD: Final = 10_000
"""The number of vectors above which an index gets a graph. An exact search of fewer takes tens of milliseconds."""
MAX_DIMENSIONS: Final = 4_000
"""The maximum dimension for which pgvector can build a graph."""
BUILD_SECONDS: Final = 6 * 3600.0
BUILD_MEMORY: Final = "512MB"
DELETE_BATCH_SIZE: Final = 5_000

_GRAPH: Final = "vector_graph_"
_OPERATOR_CLASSES: Final = {DistanceMetric.COSINE: "halfvec_cosine_ops", DistanceMetric.EUCLIDEAN: "halfvec_l2_ops"}

LACKS_GRAPH = statement(
    f"""
    SELECT id, name, created, dimension, metric, mode FROM {VECTOR_INDEX} i
    WHERE bucket_id IS NOT NULL AND NOT has_graph AND dimension <= {MAX_DIMENSIONS}
        AND EXISTS (SELECT 1 FROM {VECTOR_ITEM} WHERE index_id = i.id OFFSET {GRAPH_THRESHOLD} LIMIT 1)
    ORDER BY id LIMIT 1
    """
)
WRITTEN = statement(
    f"SELECT coalesce(sum(n_tup_ins + n_tup_upd), 0)::bigint FROM pg_stat_user_tables WHERE relname = '{VECTOR_ITEM}'"
)
SET_HAS_GRAPH = statement(f"UPDATE {VECTOR_INDEX} SET has_graph = true WHERE id = %(id)s::bigint")
DELETED = statement(f"SELECT id FROM {VECTOR_INDEX} WHERE bucket_id IS NULL ORDER BY id LIMIT 1")
LOCK_DELETED = statement(f"SELECT id FROM {VECTOR_INDEX} WHERE id = %(id)s::bigint AND bucket_id IS NULL FOR UPDATE")
REMOVE_VECTORS = statement(
    f"""
    DELETE FROM {VECTOR_ITEM} WHERE index_id = %(id)s::bigint AND key IN (
        SELECT key FROM {VECTOR_ITEM} WHERE index_id = %(id)s::bigint ORDER BY key LIMIT %(limit)s::bigint
    )
    """
)
REMOVE_INDEX = statement(f"DELETE FROM {VECTOR_INDEX} WHERE id = %(id)s::bigint")
SETTINGS = statement(
    """
    SELECT current_setting('statement_timeout'), current_setting('lock_timeout'),
        current_setting('maintenance_work_mem')
    """
)
SET = statement(
    """
    SELECT set_config('statement_timeout', %(statement)s::text, false),
        set_config('lock_timeout', %(lock)s::text, false),
        set_config('maintenance_work_mem', %(memory)s::text, false)
    """
)


class VectorUpkeep:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def next_without_graph(self) -> VectorIndex | None:
        rows = await self._pool.read(LACKS_GRAPH, {})
        if not rows:
            return None
        number, name, created, dimension, metric, mode = rows[0]
        return VectorIndex(
            number, "", name, created, dimension, DistanceMetric(metric), VectorIndexMode(mode), (), {}, has_graph=False
        )

    async def written(self) -> int:
        """Return the approximate number of vectors written so far. It only grows, unless the database crashes."""
        [(count,)] = await self._pool.read(WRITTEN, {})
        return int(count)

    async def build_graph(self, index: VectorIndex) -> bool:
        """Build the index's graph without blocking searches and writes.

        Return False behind a connection pooler, which does not allow such a long statement.
        """
        name = f"{_GRAPH}{index.id:d}"
        made = await self._run_long_statements(
            f"DROP INDEX CONCURRENTLY IF EXISTS {name}",  # An interrupted build may have left one.
            f"CREATE INDEX CONCURRENTLY {name} ON {VECTOR_ITEM} USING hnsw "
            f"(({half_precision(index)}) {_OPERATOR_CLASSES[index.metric]}) WHERE index_id = {index.id:d}",
        )
        if made:
            await self._pool.execute(SET_HAS_GRAPH, {"id": index.id})
        return made

    async def _run_long_statements(self, *statements: str) -> bool:
        async with self._pool.connection() as connection:
            if not connection.owns_session:
                return False
            former = await (await connection.execute(SETTINGS)).fetchone()
            assert former is not None
            await connection.execute(SET, {"statement": "0", "lock": "0", "memory": BUILD_MEMORY})
            try:
                with connection.extended_timeout(BUILD_SECONDS):
                    for text in statements:
                        await connection.execute(Statement(text.encode()))
            finally:
                if not connection.closed:
                    await connection.execute(SET, dict(zip(("statement", "lock", "memory"), former, strict=True)))
        return True

    async def deleted(self) -> int | None:
        """Return the ID of a deleted index that has not been removed yet, or None."""
        rows = await self._pool.read(DELETED, {})
        return rows[0][0] if rows else None

    async def remove_graph(self, index_id: int) -> None:
        """Drop the graph of a deleted index. Call it before `remove`, or each deletion would update the graph."""
        await self._run_long_statements(f"DROP INDEX CONCURRENTLY IF EXISTS {_GRAPH}{index_id:d}")

    async def remove(self, index_id: int) -> bool:
        """Delete a batch of vectors, and the index itself after the last batch. Return whether it is finished."""

        async def work(connection: Connection) -> bool:
            # The lock waits for puts in progress and blocks new ones.
            if not (await connection.execute(LOCK_DELETED, {"id": index_id})).rowcount:
                return True
            removed = await connection.execute(REMOVE_VECTORS, {"id": index_id, "limit": DELETE_BATCH_SIZE})
            if removed.rowcount == DELETE_BATCH_SIZE:
                return False
            await connection.execute(REMOVE_INDEX, {"id": index_id})
            return True

        return await self._pool.transaction(work, what="a deleted vector index")
