"""The index from stores to blobs finds every blob of a store, and reads few others."""

from __future__ import annotations

from collections.abc import AsyncIterator
from uuid import UUID

import psycopg
import pytest

from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.redundancy.store_blobs import BlobSelection
from dataplane.metadata.redundancy.sweep_rows import RepairScanRows
from tests.support.postgres import Databases

BLOBS = 10_000
# The periods cover the whole range of IDs. Each of 100 stores holds about 3 % of the blobs.
FILL = f"""
    INSERT INTO blob (id, size, segment_bytes, refs, k, m, stores)
    SELECT (left(md5((n % 131)::text), 8) || left(md5(n::text), 24))::uuid, 1, 1, sign(n % 11), 1, 2,
        ARRAY[n % 31, 31 + n % 32, 63 + n % 37]
    FROM generate_series(1, {BLOBS}) AS n
    """


@pytest.fixture
async def pool(databases: Databases) -> AsyncIterator[MetadataPool]:
    with psycopg.connect(databases.regional_url, autocommit=True) as connection:
        connection.execute(FILL)
    opened = MetadataPool(databases.regional_url, size=1)
    await opened.open()
    yield opened
    await opened.close()


async def walk(pool: MetadataPool, selection: BlobSelection, limit: int) -> list[UUID]:
    found, after = [], None
    while True:
        page = await RepairScanRows(pool).blobs_on(selection, after, limit)
        found += [blob.id for blob in page.blobs]
        if (after := page.last) is None:
            return found


async def test_pages_return_each_selected_blob_once(pool: MetadataPool) -> None:
    await pool.execute(b"UPDATE blob SET stores[1] = 200 WHERE stores[2] = 50", {})
    cases = [
        (BlobSelection([5, 40]), "stores && '{5, 40}'"),
        (BlobSelection([200]), "stores[2] = 50"),
        (BlobSelection([5], lost=[5, 40], spare=0), "stores @> '{5, 40}'"),
    ]
    for selection, condition in cases:
        rows = await pool.read(f"SELECT id FROM blob WHERE refs > 0 AND {condition} ORDER BY id".encode(), {})
        assert rows
        for limit in (7, BLOBS):
            assert await walk(pool, selection, limit) == [row[0] for row in rows]


async def test_the_blobs_of_other_stores_are_not_read(pool: MetadataPool) -> None:
    found = await walk(pool, BlobSelection([5]), 100)
    await pool.execute(b"SELECT pg_stat_force_next_flush()", {})
    [(read,)] = await pool.read(
        b"SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE relname = 'blob'", {}
    )
    assert 0 < len(found) <= read < BLOBS / 10
