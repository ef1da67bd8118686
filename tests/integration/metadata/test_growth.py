"""Requests read no more rows when other buckets, versions, changes and parts become ten times as many."""

from __future__ import annotations

from collections.abc import AsyncIterator

import psycopg
import pytest

from dataplane.contracts.buckets import Versioning
from dataplane.contracts.objects import DeleteItem, ObjectAttributes
from dataplane.metadata.journal.usage_rows import UsageRows
from dataplane.metadata.store import MetadataStore
from dataplane.metadata.tasks.task_rows import NewTask, TaskRows
from tests.support.metadata import make_bucket, make_inline, make_joined, make_part, make_sharded
from tests.support.postgres import Databases
from tests.support.rows_read import rows_read, single_connection_store

# The IDs of the other buckets lie on both sides of those that the test uses.
UNRELATED = """
    WITH others AS (
        SELECT (n %% 50 - 25) * 1000000 - 1 AS bucket_id, gen_random_uuid()::text AS key FROM generate_series(1, %s) n
    )
    , versions AS (INSERT INTO object_version (bucket_id, key, change) SELECT *, 0 FROM others)
    , blobs AS (
        INSERT INTO blob (id, size, segment_bytes, k, m, stores) SELECT key::uuid, 1, 1, 1, 0, '{1}' FROM others
    )
    , tasks AS (INSERT INTO task (kind, payload, key) SELECT 'Other', '{}', key FROM others)
    , uploads AS (INSERT INTO upload (bucket_id, key, upload_id) SELECT *, key FROM others RETURNING id)
    , parts AS (
        INSERT INTO upload_part (upload_row_id, number, size, blob_id, etag)
        SELECT id, 1, 1, gen_random_uuid(), '' FROM uploads
    )
    INSERT INTO journal (bucket_id, key, id, size, bytes_delta, versions_delta, kind, version_id, etag)
    SELECT *, nextval('journal_id_seq'), 1, 1, 1, 1, '', '' FROM others
"""
SLACK_ROWS = 20
"""The allowance for dead rows, which PostgreSQL skips at varying times."""


@pytest.fixture
async def store(databases: Databases) -> AsyncIterator[MetadataStore]:
    async with single_connection_store(databases.regional_url) as store:
        yield store


async def costs(store: MetadataStore, url: str, scale: int, *, is_analyzed: bool) -> dict[str, int]:
    bucket = make_bucket(url, Versioning.ENABLED)
    await store.put(bucket, make_joined(bucket, "parts", tuple(make_part(n + 1, 10) for n in range(scale))))
    old = [DeleteItem(key, (await store.put(bucket, make_sharded(bucket, key))).version_id) for key in "aab"]
    upload_id = (await store.create_upload(bucket, "upload", ObjectAttributes())).upload_id
    part, plain, queue = make_part(1), make_bucket(url), TaskRows(store.pool, "test")
    await store.put(plain, make_sharded(plain, "a"))
    await queue.enqueue([NewTask("Own", {})] * 2)
    tasks = await queue.claim("Own", 2, 60)
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute(UNRELATED, [scale])
        if is_analyzed:
            connection.execute("ANALYZE")
        connection.execute("SELECT pg_stat_force_next_flush()")
    requests = {
        "get": lambda: store.lookup(bucket, "a"),
        "put": lambda: store.put(bucket, make_inline(bucket, "c")),
        "overwrite": lambda: store.put(plain, make_sharded(plain, "a")),
        "delete": lambda: store.delete(plain, [DeleteItem("a")]),
        "renew tasks": lambda: queue.renew(tasks, 60),
        "complete a task": lambda: queue.complete(tasks[0]),
        "complete tasks": lambda: queue.complete_many(tasks[1:]),
        "tag": lambda: store.put_tags(bucket, "c", None, {"a": "b"}),
        "range": lambda: store.lookup_range(bucket, "parts", None, (5 * scale, 5 * scale + 15)),
        "suffix": lambda: store.lookup_range(bucket, "parts", None, (-5, None)),
        "part number": lambda: store.lookup_range(bucket, "parts", None, scale // 2),
        "list versions": lambda: store.list_versions(bucket),
        "upload part": lambda: store.put_part(bucket, upload_id, part),
        "list parts": lambda: store.list_parts(bucket, upload_id),
        "quota": lambda: UsageRows(store.pool).held([bucket.id]),
        "complete": lambda: store.complete_upload(bucket, upload_id, make_joined(bucket, "upload", (part,))),
        "delete versions": lambda: store.delete(bucket, [*old[1:], DeleteItem("c")]),
    }
    return {name: await rows_read(store, request()) for name, request in requests.items()}


@pytest.mark.parametrize("is_analyzed", [False, True])
async def test_rows_read_do_not_grow(store: MetadataStore, databases: Databases, is_analyzed: bool) -> None:
    small, large = [await costs(store, databases.regional_url, scale, is_analyzed=is_analyzed) for scale in (200, 2000)]
    assert all(small.values()), "The statistics have counted nothing."
    assert {name: (small[name], rows) for name, rows in large.items() if rows > small[name] + SLACK_ROWS} == {}
