"""Finds the nearest neighbours of a vector.

An exact search is fast enough for a few thousand vectors. A large index also has a pgvector HNSW graph, which gives
nearly the same result from a small part of the index. With a selective filter the graph mostly leads to vectors that do
not match, so the matching ones are searched exactly instead.
"""

from __future__ import annotations

from typing import Final

from psycopg.rows import TupleRow

from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import VECTOR_ITEM, Statement, statement
from dataplane.metadata.listings.key_ranges import ALL_KEYS
from dataplane.metadata.listings.range_sql import IN_RANGES, range_parameters
from dataplane.search.vectors.item_filters import VectorFilterSql, require_filterable
from dataplane.search.vectors.item_rows import needs_pgvector
from dataplane.search.vectors.values import DistanceMetric, NearestQuery, VectorIndex

MAX_EXACT_VECTORS: Final = 20_000
"""The maximum number of filtered vectors that are searched exactly in an index with a graph."""
CANDIDATES_PER_RESULT: Final = 2
"""The number of candidates fetched from the graph per result, because the graph uses half precision."""

_OPERATORS: Final = {DistanceMetric.COSINE: "<=>", DistanceMetric.EUCLIDEAN: "<->"}

_IN_KEY_RANGES: Final = f"key >= %(first)s::text AND key < %(last)s::text AND {IN_RANGES}"
"""The SQL condition for the key ranges. Its first two comparisons let PostgreSQL use the primary key."""

PREPARE = statement(
    """
    SELECT set_config('plan_cache_mode', 'force_custom_plan', true), set_config('hnsw.ef_search', '200', true),
        set_config('hnsw.iterative_scan', 'relaxed_order', true),
        set_config('hnsw.max_scan_tuples', greatest(20000, 4 * %(candidates)s::int)::text, true),
        set_config('hnsw.scan_mem_multiplier', (1 + %(candidates)s::int / 2500)::text, true)
    """
)
"""Plan for the filter in question, and let the graph scan go far enough for the number of candidates."""


async def find_nearest(pool: MetadataPool, index: VectorIndex, question: NearestQuery) -> list[TupleRow]:
    """Return the nearest vectors for `VectorItemRows.from_rows`, ordered by distance and then by key.

    Raises `InvalidArgument` for a bad filter.
    """
    require_filterable(index, question.wanted)
    if not question.keys:
        return []
    filtered = VectorFilterSql(question.wanted)
    parameters = {**filtered.parameters, "query": question.embedding, "count": question.count}
    distance, key = question.after or (None, "")
    parameters |= {"metadata": question.metadata, "candidates": question.count * CANDIDATES_PER_RESULT}
    parameters |= {"after_distance": distance, "after_key": key, "page_size": question.page_size}
    condition = filtered.condition
    if question.keys != ALL_KEYS:
        condition = f"{condition} AND {_IN_KEY_RANGES}"
        parameters |= {
            "first": question.keys[0].start,
            "last": question.keys[-1].stop,
            **range_parameters(question.keys),
        }

    async def work(connection: Connection) -> list[TupleRow]:
        async def page(ranking: str, most: int | None = None) -> list[TupleRow]:
            cursor = await connection.execute(_page_of(index, ranking), {**parameters, "most": most}, binary=True)
            return await cursor.fetchall()

        await connection.execute(PREPARE, {"candidates": parameters["candidates"]})
        exact = _exact_ranking(index, condition)
        if not index.has_graph:
            return await page(exact)
        if question.is_filtered:
            rows = await page(exact, MAX_EXACT_VECTORS + 1)
            if not rows or rows[0][0] <= MAX_EXACT_VECTORS:
                return rows
        rows = await page(_graph_ranking(index, condition))
        # A graph scan stops at its limits. A short result must mean that there are no more vectors.
        return rows if rows and rows[0][0] >= question.count else await page(exact)

    async with needs_pgvector():
        return [row[1:] for row in await pool.transaction(work, what=f"the vector index {index.name!r}")]


def _page_of(index: VectorIndex, ranking: str) -> Statement:
    """Select one page of a ranking. The first column is the number of vectors that were compared."""
    return statement(
        f"""
        SELECT near.compared, near.key, NULL, CASE WHEN %(metadata)s::bool THEN item.metadata END,
            CASE WHEN %(metadata)s::bool THEN item.hidden END, near.distance
        FROM (
            SELECT * FROM ({ranking}) ranking
            WHERE %(after_distance)s::float8 IS NULL
                OR (distance, key) > (%(after_distance)s::float8, %(after_key)s::text)
            ORDER BY distance, key LIMIT %(page_size)s::bigint
        ) near JOIN {VECTOR_ITEM} item ON item.index_id = {index.id:d} AND item.key = near.key
        ORDER BY near.distance, near.key
        """
    )


def _exact_ranking(index: VectorIndex, condition: str) -> str:
    """Rank by comparing every vector. The inner limit keeps the planner from using the graph."""
    return _ranking(index, f"{condition} LIMIT %(most)s::bigint")


def _graph_ranking(index: VectorIndex, condition: str) -> str:
    """Rank the candidates that the graph finds."""
    nearest = f"({half_precision(index)}) {_OPERATORS[index.metric]} %(query)s::text::halfvec({index.dimension:d})"
    return _ranking(index, f"{condition} ORDER BY {nearest} LIMIT %(candidates)s::bigint")


def _ranking(index: VectorIndex, selection: str) -> str:
    return f"""
        SELECT key, distance, count(*) OVER () AS compared FROM (
            SELECT key, embedding::vector {_OPERATORS[index.metric]} %(query)s::text::vector AS distance
            FROM {VECTOR_ITEM}
            WHERE index_id = {index.id:d} AND {selection}
        ) compared
        ORDER BY distance, key LIMIT %(count)s::bigint
        """


def half_precision(index: VectorIndex) -> str:
    """Return the SQL expression that the graph indexes. Queries must use the same expression."""
    return f"embedding::halfvec({index.dimension:d})"
