"""Writes under a lease: refused by the database once the lease is over, and holding off who would take it over."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass

import psycopg
import pytest

from dataplane.metadata.database.pool import Connection
from dataplane.metadata.store import MetadataStore
from dataplane.metadata.tasks.lease_guard import LeaseLostError, write_under_lease
from dataplane.metadata.tasks.lease_rows import LeaseRows
from tests.support.metadata import rows
from tests.support.postgres import Databases, django_connected_to
from tests.support.waiting import until

pytestmark = pytest.mark.usefixtures("connected")

WRITE = b"INSERT INTO lease (name, holder, token, expires) VALUES (%(name)s::text, 'written', 0, now())"


@dataclass(frozen=True)
class Held:
    name: str
    token: int


@pytest.fixture
def connected(module_databases: Databases) -> Iterator[None]:
    with django_connected_to(module_databases):
        yield


@pytest.fixture
async def leases() -> AsyncIterator[LeaseRows]:
    leases = LeaseRows()
    yield leases
    await leases.close()


async def write(store: MetadataStore, lease: Held, name: str) -> None:
    async def work(connection: Connection) -> None:
        await connection.execute(WRITE, {"name": name})

    await write_under_lease(store.pool, lease, work, what="a test")


def written(regional_url: str) -> set[str]:
    return {name for (name,) in rows(regional_url, "SELECT name FROM lease WHERE holder = 'written'")}


async def test_only_the_living_token_writes(store: MetadataStore, leases: LeaseRows, regional_url: str) -> None:
    first = Held("guarded", await leases.acquire("guarded", "a", 60) or 0)
    await write(store, first, "by the first")
    await leases.release("guarded", "a", first.token)
    with pytest.raises(LeaseLostError, match="token 1 is over"):
        await write(store, first, "after its end")
    second = Held("guarded", await leases.acquire("guarded", "b", 60) or 0)
    with pytest.raises(LeaseLostError):
        await write(store, first, "with an old token")
    with pytest.raises(LeaseLostError):
        await write(store, Held("guarded", second.token + 1), "with a token nobody got")
    await write(store, second, "by the second")
    assert written(regional_url) == {"by the first", "by the second"}


async def test_a_write_under_way_holds_off_who_takes_over(
    store: MetadataStore, leases: LeaseRows, regional_url: str
) -> None:
    held = Held("held off", await leases.acquire("held off", "a", 60) or 0)
    begun, go_on = asyncio.Event(), asyncio.Event()

    async def work(connection: Connection) -> None:
        begun.set()
        await go_on.wait()
        await connection.execute(WRITE, {"name": "late"})

    writing = asyncio.create_task(write_under_lease(store.pool, held, work, what="a test"))
    await begun.wait()
    with psycopg.connect(regional_url) as connection, pytest.raises(psycopg.errors.LockNotAvailable):
        connection.execute("SET lock_timeout = '1ms'")
        connection.execute("UPDATE lease SET expires = clock_timestamp() WHERE name = 'held off'")
    assert await leases.acquire("held off", "b", 60) is None
    go_on.set()
    await writing
    assert "late" in written(regional_url)
    assert await leases.renew("held off", "a", held.token, 60)


async def test_who_waits_to_take_over_gives_up_in_time(
    store: MetadataStore, leases: LeaseRows, regional_url: str
) -> None:
    held = Held("expiring", await leases.acquire("expiring", "a", 0.3) or 0)
    begun, go_on = asyncio.Event(), asyncio.Event()

    async def work(connection: Connection) -> None:
        begun.set()
        await go_on.wait()

    writing = asyncio.create_task(write_under_lease(store.pool, held, work, what="a test"))
    await begun.wait()
    over = "SELECT FROM lease WHERE name = 'expiring' AND expires <= clock_timestamp()"
    await until(lambda: rows(regional_url, over), "the lease has run out")
    # Over by the clock, but its last write is not committed yet.
    assert await leases.acquire("expiring", "b", 60) is None
    go_on.set()
    await writing
    assert await leases.acquire("expiring", "b", 60) == held.token + 1
