"""Large vector indexes: what their graph finds, what filters leave, and what deleted ones leave behind."""

from __future__ import annotations

import json
import random
from collections.abc import AsyncIterator
from dataclasses import replace

import psycopg
import pytest

from anvil_durability.backup.rows.replace_rows import load_regional
from dataplane.errors import NoSuchResource
from dataplane.metadata.journal.usage_rows import UsageRows
from dataplane.metadata.listings.key_ranges import KeyRange
from dataplane.metadata.store import MetadataStore
from dataplane.search.model.filters import parse_filter
from dataplane.search.vectors.store import VectorStore
from dataplane.search.vectors.upkeep import GRAPH_THRESHOLD, VectorUpkeep
from dataplane.search.vectors.upkeep_job import VectorJob
from dataplane.search.vectors.values import (
    DistanceMetric,
    NearestQuery,
    NewVector,
    VectorIndex,
    VectorIndexDefinition,
    VectorIndexMode,
)
from dataplane.tasks.lease_state import HeldLease
from tests.support.waiting import until

DIMENSION = 16
COUNT = GRAPH_THRESHOLD + 2_000
LEASE = HeldLease("vectors", "test", 1, 3600.0, 0.0)


def embedding(chance: random.Random) -> str:
    return json.dumps([round(chance.gauss(0, 1), 4) for _ in range(DIMENSION)])


@pytest.fixture
async def vectors(store: MetadataStore) -> VectorStore:
    return VectorStore(store.pool)


@pytest.fixture
async def large(vectors: VectorStore) -> AsyncIterator[VectorIndex]:
    """One vector in a thousand is `rare`."""
    chance = random.Random(7)
    bucket = await vectors.buckets.add_bucket(1, f"b{chance.random()}", {})
    definition = VectorIndexDefinition("large", DIMENSION, DistanceMetric.COSINE, VectorIndexMode.CLASSIC)
    await vectors.buckets.add_index(bucket, definition)
    index = await vectors.buckets.index(1, bucket.name, "large")
    for start in range(0, COUNT, 2_000):
        rows = [
            NewVector(f"{number:06d}", embedding(chance), {"rare": number % 1_000 == 0}, {})
            for number in range(start, start + 2_000)
        ]
        await vectors.items.put(index, rows)
    yield index
    await vectors.buckets.delete_index(index)
    await vectors.buckets.delete_bucket(bucket)


@pytest.mark.long
async def test_graph_search_closely_matches_exact_search(
    store: MetadataStore, vectors: VectorStore, large: VectorIndex, regional_url: str
) -> None:
    chance = random.Random(8)
    questions = [NearestQuery(embedding(chance), 10) for _ in range(20)]
    rare = [replace(question, wanted=parse_filter({"rare": True})) for question in questions]
    exact = [await vectors.nearest(large, question) for question in (*questions, *rare)]
    job = VectorJob(VectorUpkeep(store.pool))
    assert await job.is_due()
    await job.run(LEASE)
    assert not await job.is_due()
    index = await vectors.buckets.index(1, large.bucket_name, "large")
    assert index.has_graph
    found = [await vectors.nearest(index, question) for question in (*questions, *rare)]
    assert found[20:] == exact[20:], "few vectors fit the filter: all of them are compared"
    shared = sum(len({one.key for one in a} & {one.key for one in b}) for a, b in zip(exact, found[:20], strict=False))
    assert shared >= 190, "of 200"
    first = await vectors.nearest(index, replace(questions[0], count=10_000, page_size=6_000))
    after = (first[-1].distance or 0.0, first[-1].key)
    rest = await vectors.nearest(index, replace(questions[0], count=10_000, after=after))
    assert (len(first), len(rest), len({one.key for one in (*first, *rest)})) == (6_000, 4_000, 10_000)
    with psycopg.connect(regional_url, autocommit=True) as connection:
        asked = "SELECT sum(idx_scan) >= 20 FROM pg_stat_user_indexes WHERE indexrelname LIKE 'vector_graph_%'"
        await until(lambda: connection.execute(asked).fetchone() == (True,), "the graph was asked")


async def test_deleting_an_index_removes_its_vectors(
    store: MetadataStore, vectors: VectorStore, large: VectorIndex, regional_url: str
) -> None:
    await vectors.buckets.delete_index(large)
    with pytest.raises(NoSuchResource):
        await vectors.items.put(large, [NewVector("late", embedding(random.Random(0)), {}, {})])
    await VectorJob(VectorUpkeep(store.pool)).run(LEASE)
    with psycopg.connect(regional_url) as connection:
        left = "SELECT (SELECT count(*) FROM vector_item WHERE index_id = %(id)s), "
        left += "(SELECT count(*) FROM vector_index WHERE id = %(id)s)"
        assert connection.execute(left, {"id": large.id}).fetchone() == (0, 0)


async def test_nearest_neighbor_search_respects_key_ranges(
    store: MetadataStore, vectors: VectorStore, large: VectorIndex
) -> None:
    question = NearestQuery(embedding(random.Random(9)), 100)
    ranges = (KeyRange.below("0001"), KeyRange("0035", "003600"))
    ordered = await vectors.nearest(large, replace(question, count=COUNT))
    among = [one for one in ordered if one.key[:4] in ("0001", "0035")]
    found = await vectors.nearest(large, replace(question, keys=ranges))
    assert found == among[:100]
    await VectorJob(VectorUpkeep(store.pool)).run(LEASE)
    index = await vectors.buckets.index(1, large.bucket_name, "large")
    assert index.has_graph
    assert await vectors.nearest(index, replace(question, keys=ranges)) == among[:100]
    assert await vectors.nearest(index, replace(question, keys=())) == []


async def test_a_tenants_usage_follows_its_vectors(vectors: VectorStore, regional_url: str) -> None:
    usage, tenant = UsageRows(vectors.pool), 77
    bucket = await vectors.buckets.add_bucket(tenant, "counted", {})
    await vectors.buckets.add_index(
        bucket, VectorIndexDefinition("i", 2, DistanceMetric.COSINE, VectorIndexMode.CLASSIC)
    )
    index = await vectors.buckets.index(tenant, "counted", "i")
    plain, text = 2 * 4 + len("a{}"), len('{"text": ""}') + 1000
    await vectors.items.put(index, [NewVector(key, "[1, 2]", {}, {}) for key in "ab"])
    assert (await usage.vector_bytes(tenant), await usage.vector_bytes(tenant + 1)) == (2 * plain, 0)
    await vectors.items.put(index, [NewVector(key, "[1, 2]", {}, {"text": "é" * 500}) for key in "bc"])
    assert await usage.vector_bytes(tenant) == 3 * plain + 2 * text
    await vectors.items.delete(index, ["c", "missing"])
    assert await usage.vector_bytes(tenant) == 2 * plain + text

    with psycopg.connect(regional_url) as restoring:  # The backup of an older version has no sizes.
        restoring.execute("UPDATE vector_index SET stored_bytes = DEFAULT")
        load_regional(restoring, "", [])
        restored = restoring.execute("SELECT stored_bytes FROM vector_index WHERE id = %s", [index.id]).fetchone()
        restoring.rollback()
    assert restored == (2 * plain + text,)
    await vectors.buckets.delete_index(index)
    assert await usage.vector_bytes(tenant) == 0
    assert await VectorUpkeep(vectors.pool).remove(index.id)
