"""Changes of a real database reach those who watch, in MinIO's form and with tokens."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from datetime import timedelta
from typing import Any

import psycopg
import pytest

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import DeleteItem
from dataplane.metadata.database.replica import ReplicaReader
from dataplane.metadata.journal.change_order import TransactionSample
from dataplane.metadata.journal.journal_tail import JournalTail
from dataplane.metadata.store import MetadataStore
from dataplane.watch import watches as watches_module
from dataplane.watch.errors import WatchCursorExpired, WatchTokenInvalid
from dataplane.watch.filters import WatchFilter
from dataplane.watch.watches import WatchManager
from tests.support.doubles.memory_directory import MemoryDirectory
from tests.support.gateway import gateway_over
from tests.support.metadata import make_bucket, make_inline
from tests.support.postgres import Databases
from tests.support.requests.asgi_client import Exchange
from tests.support.requests.signing import ACCESS_KEY, SECRET_KEY, signed
from tests.support.waiting import until


@pytest.fixture
async def store(databases: Databases) -> AsyncIterator[MetadataStore]:
    opened = MetadataStore(databases.regional_url)
    await opened.open()
    yield opened
    await opened.close()


def watches_of(store: MetadataStore, rows_at_once: int = 5000) -> WatchManager:
    tail = JournalTail(store.pool, retention=timedelta(days=7), rows_at_once=rows_at_once)
    return WatchManager(tail, "secret", limit=10)


async def allowed() -> bool:
    return True


async def keys_after(watches: WatchManager, bucket: BucketRecord, token: str, count: int) -> tuple[list[str], str]:
    keys: list[str] = []
    async with asyncio.timeout(30), watches.open(WatchFilter(bucket), token=token, still_allowed=allowed) as watch:
        async for events in watch.batches(0.1):
            keys += [event.key for event in events]
            if len(keys) >= count:
                return keys, watch.token
    raise AssertionError("the watch ended")


async def test_a_watch_goes_on_with_its_token(store: MetadataStore, databases: Databases) -> None:
    bucket, other = make_bucket(databases.regional_url), make_bucket(databases.regional_url)
    watches = watches_of(store, rows_at_once=3)
    async with watches.open(WatchFilter(bucket), still_allowed=allowed) as watch:
        token = watch.token
    for number in range(10):
        await store.put(bucket, make_inline(bucket, f"k{number}"))
        await store.put(other, make_inline(other, "never seen"))
    with psycopg.connect(databases.regional_url) as slow:
        slow.execute(
            "INSERT INTO journal (id, bucket_id, size, bytes_delta, versions_delta, kind, key, version_id, etag)"
            " VALUES (nextval('journal_id_seq'), %s, 0, 0, 0, 1, 'slow', '', '')",
            [bucket.id],
        )
        await store.put(bucket, make_inline(bucket, "last"))
        slow.commit()
    keys, later = await keys_after(watches_of(store, rows_at_once=3), bucket, token, 12)
    assert keys == [*(f"k{number}" for number in range(10)), "slow", "last"]
    await store.delete(bucket, [DeleteItem("k1")])
    assert (await keys_after(watches, bucket, later, 1))[0] == ["k1"]
    with pytest.raises(WatchTokenInvalid):
        await keys_after(watches, other, later, 1)


async def test_watches_and_listings_work_without_wal_functions(store: MetadataStore, databases: Databases) -> None:
    """Aurora refuses these functions unless `wal_level` is `logical`."""
    refusal = "BEGIN RAISE object_not_in_prerequisite_state; END"
    with psycopg.connect(databases.regional_url) as connection:
        for name, result in (
            ("pg_control_checkpoint", "TABLE (timeline_id int)"),
            ("pg_current_wal_insert_lsn", "pg_lsn"),
        ):
            connection.execute(f"ALTER FUNCTION {name}() RENAME TO former_{name}".encode())
            connection.execute(f"CREATE FUNCTION {name}() RETURNS {result} LANGUAGE plpgsql AS '{refusal}'".encode())
    bucket = make_bucket(databases.regional_url)
    async with watches_of(store).open(WatchFilter(bucket), still_allowed=allowed) as watch:
        token = watch.token
    await store.put(bucket, make_inline(bucket, "key"))
    assert (await keys_after(watches_of(store), bucket, token, 1))[0] == ["key"]
    reader = ReplicaReader(store.pool, databases.regional_url, size=1, prepare=False)
    assert await reader.read(b"SELECT key FROM object_version", {}) == [("key",)]


class CountingTail(JournalTail):
    looks = 0

    async def look(self) -> tuple[TransactionSample, str]:
        found = await super().look()
        self.looks += 1
        return found


async def test_a_transaction_that_commits_late_is_not_passed_over(store: MetadataStore, databases: Databases) -> None:
    """Neither while it is the youngest, nor behind younger ones."""
    bucket = make_bucket(databases.regional_url)
    tail = CountingTail(store.pool, retention=timedelta(days=7))
    async with WatchManager(tail, "secret", limit=1).open(WatchFilter(bucket), still_allowed=allowed) as watch:
        news = watch.batches(30)
        for _ in range(2):
            with psycopg.connect(databases.regional_url) as slow:
                slow.execute(
                    "INSERT INTO journal"
                    " (id, bucket_id, size, bytes_delta, versions_delta, kind, key, version_id, etag)"
                    " VALUES (nextval('journal_id_seq'), %s, 0, 0, 0, 1, 'slow', '', '')",
                    [bucket.id],
                )
                told = asyncio.ensure_future(anext(news))
                enough = tail.looks + 5
                await until(lambda enough=enough: tail.looks >= enough, "some looks")
                slow.commit()
            assert [event.key for event in await asyncio.wait_for(told, 30)] == ["slow"]
        await news.aclose()


async def test_a_restored_database_ends_watches_with_the_oldest_token(
    store: MetadataStore, databases: Databases
) -> None:
    bucket, watches = make_bucket(databases.regional_url), watches_of(store)
    await store.put(bucket, make_inline(bucket, "before"))
    async with watches.open(WatchFilter(bucket), still_allowed=allowed) as watch:
        token = watch.token
        with psycopg.connect(databases.regional_url, autocommit=True) as connection:
            connection.execute("CREATE TABLE copy (LIKE journal INCLUDING DEFAULTS) PARTITION BY RANGE (created)")
            connection.execute("CREATE TABLE copy_rest PARTITION OF copy DEFAULT")
            connection.execute("INSERT INTO copy SELECT * FROM journal")
            connection.execute("ALTER TABLE journal RENAME TO lost")
            connection.execute("ALTER TABLE copy RENAME TO journal")
        with pytest.raises(WatchCursorExpired):
            async with asyncio.timeout(30):
                async for _ in watch.batches(0.1):
                    pass
    with pytest.raises(WatchCursorExpired) as refusal:
        await keys_after(watches, bucket, token, 1)
    assert (await keys_after(watches, bucket, refusal.value.oldest, 1))[0] == ["before"]


@pytest.mark.long
async def test_clients_of_minio_listen(
    store: MetadataStore, databases: Databases, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(watches_module, "REAUTHORIZE_SECONDS", 0)
    directory = MemoryDirectory()
    directory.add_app(ACCESS_KEY, SECRET_KEY)
    directory.add_bucket("bucket")
    found = await directory.bucket("bucket")
    assert found is not None
    with psycopg.connect(databases.regional_url, autocommit=True) as connection:
        connection.execute("INSERT INTO bucket_state (bucket_id, versioning) VALUES (%s, 0)", [found.id])
    gateway = gateway_over(directory, None, watches=watches_of(store))
    query = "events=s3%3AObjectCreated%3A%2A&events=s3%3AObjectRemoved%3A%2A&prefix=in%2F&suffix=.jpg"
    one = Exchange(signed("GET", f"/bucket?{query}"))
    request = asyncio.create_task(gateway(one.scope, one.receive, one.send))
    await until(lambda: one.reply.body, "a sign of life")
    for key in ("in/a.jpg", "in/b.png", "out/c.jpg"):
        await store.put(found, make_inline(found, key))
    await store.delete(found, [DeleteItem("in/a.jpg")])
    await until(lambda: one.reply.body.count(b"\n") == 2, "two events")
    records: list[dict[str, Any]] = [json.loads(line)["Records"][0] for line in one.reply.body.splitlines()[:2]]
    assert [(each["eventName"], each["s3"]["object"]["key"]) for each in records] == [
        ("s3:ObjectCreated:Put", "in/a.jpg"),
        ("s3:ObjectRemoved:Delete", "in/a.jpg"),
    ]
    directory.credentials.clear()
    await asyncio.wait_for(request, 30)
    assert one.reply.complete
