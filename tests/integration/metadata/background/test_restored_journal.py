"""A regional database whose journal another server has numbered, as after `pg_restore` into a fresh one."""

from __future__ import annotations

import asyncio

import psycopg
import pytest

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import DeleteItem
from dataplane.contracts.tenant_limits import QuotaUsage
from dataplane.metadata.journal.usage_rows import BucketUsage, UsageRows
from dataplane.metadata.store import MetadataStore
from dataplane.notifications.rows import NotificationRows
from tests.support.metadata import make_bucket, make_inline, rows, take_lease
from tests.support.postgres import Databases
from tests.support.waiting import until

TRANSACTIONS = 1_000_000
"""By which the old server was ahead of the new one."""


@pytest.fixture
def url(databases: Databases) -> str:
    return databases.regional_url


def restore(url: str) -> None:
    """As if the rows came from a server that had done more transactions than this one."""
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute("UPDATE journal SET xid = (xid::text::bigint + %s)::text::xid8", [TRANSACTIONS])
        connection.execute(
            "UPDATE journal_cursor SET position_xid = (position_xid::text::bigint + %s)::text::xid8", [TRANSACTIONS]
        )


async def unread(store: MetadataStore, url: str, bucket: BucketRecord) -> list[str]:
    """Keys of the events that notifications have yet to see; they have seen them then."""
    journal = NotificationRows(store.pool)
    stretch = await journal.stretch()
    events = await journal.events(stretch, [bucket.id])
    await journal.move(take_lease(url, "notifications"), stretch)
    return [event.key for event in events]


async def opened(url: str) -> MetadataStore:
    store = MetadataStore(url)
    await store.open()
    return store


async def test_all_readers_of_the_journal_go_on(url: str) -> None:
    bucket = make_bucket(url)
    old = await opened(url)
    for key in ("counted", "uncounted", "unread"):
        await old.put(bucket, make_inline(bucket, key, b"12345"))
        if key == "counted":
            await UsageRows(old.pool).catch_up(take_lease(url, "usage"))
        if key == "uncounted":
            assert await unread(old, url, bucket) == ["counted", "uncounted"]
    await old.close()
    restore(url)

    stores = await asyncio.gather(*(opened(url) for _ in range(4)))
    store, usage = stores[0], UsageRows(stores[0].pool)
    assert await usage.held([bucket.id]) == QuotaUsage(3, 15)
    await store.delete(bucket, [DeleteItem("counted")])
    await stores[1].put(bucket, make_inline(bucket, "new", b"1"))
    assert await usage.held([bucket.id]) == QuotaUsage(3, 11)
    for _ in range(2):
        await usage.catch_up(take_lease(url, "usage"))
        assert (await usage.of([bucket.id]))[bucket.id] == BucketUsage(bucket.id, 3, 11)
        assert await usage.held([bucket.id]) == QuotaUsage(3, 11)
    assert await unread(store, url, bucket) == ["unread", "counted", "new"]
    assert await unread(store, url, bucket) == []
    await asyncio.gather(*(each.close() for each in stores))


async def test_a_database_that_is_replaced_under_a_running_node(url: str) -> None:
    bucket, store = make_bucket(url), await opened(url)
    await store.put(bucket, make_inline(bucket, "k", b"12345"))
    await UsageRows(store.pool).catch_up(take_lease(url, "usage"))
    restore(url)
    rows(
        url,
        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() "
        "AND pid <> pg_backend_pid()",
    )
    await store.lookup(bucket, "k")
    await store.put(bucket, make_inline(bucket, "new", b"1"))
    usage = UsageRows(store.pool)
    assert await usage.held([bucket.id]) == QuotaUsage(2, 6)

    async def is_rolled_up() -> bool:
        # The roll-up stops at the oldest open transaction, which may be that of a reconnecting pool connection.
        await usage.catch_up(take_lease(url, "usage"))
        return (await usage.of([bucket.id]))[bucket.id] == BucketUsage(bucket.id, 2, 6)

    await until(is_rolled_up)
    await store.close()


async def test_sums_that_were_wrong_before_are_counted_again(url: str) -> None:
    """As those of a release that ran on the restored database and did not notice."""
    buckets, store = [make_bucket(url), make_bucket(url)], await opened(url)
    for bucket in buckets:
        await store.put(bucket, make_inline(bucket, "k", b"12345"))
    await UsageRows(store.pool).catch_up(take_lease(url, "usage"))
    await store.close()
    restore(url)
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute("UPDATE bucket_usage SET versions = 100, bytes = -3")

    store = await opened(url)
    usage = UsageRows(store.pool)
    await store.put(buckets[0], make_inline(buckets[0], "new", b"1"))
    await usage.catch_up(take_lease(url, "usage"))
    found = await usage.of([bucket.id for bucket in buckets])
    assert found == {
        buckets[0].id: BucketUsage(buckets[0].id, 2, 6),
        buckets[1].id: BucketUsage(buckets[1].id, 1, 5),
    }
    assert rows(url, "SELECT name FROM journal_cursor ORDER BY 1") == [("notifications",), ("usage",)]
    await store.close()
