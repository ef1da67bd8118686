"""Packing, compaction and lifecycle rules find their work without reading what other buckets have left standing."""

from __future__ import annotations

from datetime import UTC, datetime

import psycopg
import pytest

from dataplane.lifecycle.rules import Candidates
from dataplane.metadata.buckets.lifecycle_queue import PROBED_ROWS, LifecycleQueue, PrefixProbe
from dataplane.metadata.packs.garbage import GarbageRows
from dataplane.metadata.packs.staging import StagingRows
from dataplane.metadata.redundancy.removal_rows import RemovalRows
from dataplane.metadata.store import MetadataStore
from tests.integration.metadata.test_growth import rows_read, store
from tests.support.metadata import rows
from tests.support.postgres import Databases

__all__ = ["store"]

LONG_AGO = datetime(2020, 1, 1, tzinfo=UTC)
OWN = "INSERT INTO staged_version VALUES (-1, 0, now() - interval '1 hour', 2000, true, 'STANDARD')"
# Many buckets have deferred bodies and a few small packs. One has new blobs, sparse packs and young versions.
STANDING = """
    CREATE TEMPORARY TABLE numbers AS SELECT n, now() - interval '2 hours' AS old FROM generate_series(1, 5000) n;
    INSERT INTO staged_version SELECT n, n, old, 2000, true, 'STANDARD', true FROM numbers;
    INSERT INTO staged_version SELECT 5000 + n, 1, now(), 200000, false, 'STANDARD' FROM numbers;
    INSERT INTO pack (id, bucket_id, size, live_bytes, idle_since, storage_class)
    SELECT gen_random_uuid(), 1 + n / 5, 2000, 2000, old, 'STANDARD' FROM numbers
    UNION ALL SELECT gen_random_uuid(), 1, 16000000, 0, old, 'STANDARD' FROM numbers
    UNION ALL SELECT gen_random_uuid(), 9000, 2000, 2000, now() - interval '310 s', 'STANDARD' FROM numbers WHERE n < 9;
    INSERT INTO object_version (bucket_id, key, change) SELECT 1, n, 0 FROM numbers;
    INSERT INTO upload (bucket_id, key, upload_id) SELECT 1, n, n FROM numbers;
    INSERT INTO task (kind, payload, key, due) SELECT 'DeleteObject', '{}', n, old FROM numbers
"""
BUSY = "INSERT INTO staged_version SELECT n, 1, '2020-01-01', 2000, true, 'STANDARD' FROM generate_series(-999, -2) n"


def execute(databases: Databases, *statements: str) -> None:
    with psycopg.connect(databases.regional_url, autocommit=True) as connection:
        for text in (*statements, "SELECT pg_stat_force_next_flush()"):
            connection.execute(text)


@pytest.mark.parametrize("is_analyzed", [False, True])
async def test_few_rows_are_read(store: MetadataStore, databases: Databases, is_analyzed: bool) -> None:
    staging, garbage, lifecycle = StagingRows(store.pool), GarbageRows(store.pool), LifecycleQueue(store.pool)
    execute(databases, OWN, "VACUUM ANALYZE staged_version, pack, task, upload, object_version")
    [group], wanted = await staging.inline_groups(), Candidates(LONG_AGO, True, LONG_AGO)
    calls = {
        "backlog": staging.backlog,
        "inline groups": staging.inline_groups,
        "blob groups": lambda: staging.blob_groups(300),
        "a bucket's rows": lambda: staging.oldest(group),
        "buckets to compact": lambda: garbage.buckets_to_compact(300, 150),
        "a bucket's packs": lambda: garbage.worth_compacting(9000, 300),
        "lifecycle probe": lambda: lifecycle.buckets_to_scan([PrefixProbe(0, "", wanted, LONG_AGO)]),
        "lifecycle tasks": lifecycle.has_active_tasks,
        "late deletions": lambda: RemovalRows(store.pool).is_falling_behind(60, 1),
    }
    for call in [*calls.values()] * 7:  # The plans are made while the tables are empty.
        await call()
    execute(databases, STANDING, *["ANALYZE"] * is_analyzed)
    counts = {name: await rows_read(store, call()) for name, call in calls.items()}
    assert {name: count for name, count in counts.items() if count > 40} == {}
    assert sorted(await garbage.buckets_to_compact(300, 150)) == [1, 9000]
    assert await rows_read(store, lifecycle.buckets_to_scan([PrefixProbe(1, "", wanted)])) < 2 * PROBED_ROWS
    execute(databases, BUSY)
    assert await rows_read(store, staging.oldest(group)) < 10


@pytest.mark.parametrize(
    ("late_seconds", "arrivals", "is_behind"), [(400, 100, True), (400, 10, False), (200, 100, False)]
)
async def test_deletions_fall_behind_only_if_they_are_late_and_keep_arriving(
    store: MetadataStore, databases: Databases, late_seconds: int, arrivals: int, is_behind: bool
) -> None:
    add = """
        INSERT INTO task (kind, payload, due)
        SELECT 'DeleteObject', '{}', now() - %s * interval '1 s' FROM generate_series(1, %s) RETURNING id
    """
    for parameters in ([late_seconds, 500], [0, arrivals]):
        rows(databases.regional_url, add, parameters)
    assert await RemovalRows(store.pool).is_falling_behind(grace_seconds=60, blobs_per_second=1) == is_behind
