"""Concurrent lookups share statements, but stay strongly consistent and independent of each other."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import psycopg
from prometheus_client import REGISTRY

from dataplane.contracts.buckets import BucketRecord, Versioning
from dataplane.errors import InvalidArgument
from dataplane.metadata.store import MetadataStore
from tests.support.metadata import make_bucket, make_inline, make_joined, make_part, rows
from tests.support.waiting import until

BLOCKED = "SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"


def statement_count() -> float:
    return REGISTRY.get_sample_value("anvil_database_query_seconds_count", {"statement": "lookup"}) or 0.0


async def read(store: MetadataStore, bucket: BucketRecord, key: str) -> bytes | None:
    found = await store.lookup(bucket, key)
    return None if found is None or found.inline is None else found.inline.data


@asynccontextmanager
async def stalled_read(
    store: MetadataStore, bucket: BucketRecord, key: str, regional_url: str
) -> AsyncIterator[tuple[asyncio.Task[bytes | None], asyncio.Task[bytes | None]]]:
    """Yield two reads of `key` whose batch has fetched the row but cannot finish until the block ends.

    The batch also contains a multipart object, and the table of parts is locked.
    """
    await store.put(bucket, make_joined(bucket, "multipart", (make_part(1),)))
    async with await psycopg.AsyncConnection.connect(regional_url) as connection:
        await connection.execute("LOCK TABLE version_part")
        first, second, multipart = [asyncio.create_task(read(store, bucket, name)) for name in (key, key, "multipart")]
        await until(lambda: bool(rows(regional_url, BLOCKED)), "the batch waits for the lock")
        assert not first.done()
        yield first, second
    await multipart


async def test_one_statement_serves_the_same_key_in_different_buckets(store: MetadataStore, regional_url: str) -> None:
    empty, *buckets = [make_bucket(regional_url, kind) for kind in (Versioning.UNVERSIONED, *Versioning)]
    for bucket in buckets:
        await store.put(bucket, make_inline(bucket, "k", bucket.name.encode()))
    before = statement_count()
    found = await asyncio.gather(*(read(store, bucket, "k") for bucket in [empty, *buckets] * 4))
    assert found == [None, *(bucket.name.encode() for bucket in buckets)] * 4
    assert statement_count() == before + 1


async def test_a_read_after_a_write_does_not_join_an_earlier_statement(
    store: MetadataStore, other_store: MetadataStore, regional_url: str
) -> None:
    bucket = make_bucket(regional_url)
    await store.put(bucket, make_inline(bucket, "k", b"old"))
    async with stalled_read(store, bucket, "k", regional_url) as earlier:
        await other_store.put(bucket, make_inline(bucket, "k", b"new"))
        assert await read(store, bucket, "k") == b"new"
    assert await asyncio.gather(*earlier) == [b"old", b"old"]


async def test_cancelling_a_read_does_not_affect_its_batch(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    await store.put(bucket, make_inline(bucket, "k", b"data"))
    async with stalled_read(store, bucket, "k", regional_url) as (cancelled, other):
        cancelled.cancel()
        await asyncio.wait([cancelled])
    assert await other == b"data"


async def test_an_invalid_key_does_not_affect_its_batch(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    await store.put(bucket, make_inline(bucket, "k", b"data"))
    keys = ("half \ud83d", "k", "nul\0", "k")
    invalid, *others = await asyncio.gather(*(read(store, bucket, key) for key in keys), return_exceptions=True)
    assert isinstance(invalid, InvalidArgument)
    assert others == [b"data", None, b"data"]
