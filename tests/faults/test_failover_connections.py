"""Database connections while the primary or its synchronous standby is frozen or replaced."""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, closing
from pathlib import Path

import psycopg
import pytest
from django.db.utils import ConnectionHandler
from pytest_django import DjangoDbBlocker

from anvil_durability.databases.database_urls import django_database
from dataplane.errors import MetadataUnavailable
from dataplane.metadata.database import failover_connection, primary_monitor
from dataplane.metadata.database.commit_warnings import UnconfirmedCommit
from dataplane.metadata.database.failover_connection import FailoverConnection
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.timeout_connection import RESPONSE_TIMEOUT_SECONDS
from dataplane.search.postgres.passage_rows import ASYNC_COMMIT
from tests.support.metadata import rows
from tests.support.ports import free_ports
from tests.support.programs.server_pair import ServerPair, server_pair
from tests.support.waiting import until, wait_until

DATABASE = "anvil_regional"
INSERT = b"INSERT INTO item VALUES (1) RETURNING 1"
COUNT = b"SELECT count(*) FROM item"
WAITING = "FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND application_name = ''"


@pytest.fixture
def servers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ServerPair]:
    monkeypatch.setattr(primary_monitor, "PROBE_SECONDS", 0.2)
    monkeypatch.setattr(primary_monitor, "LEASE_SECONDS", 1.5)
    with server_pair(tmp_path) as pair:
        with psycopg.connect(pair.primary.local_url(DATABASE)) as connection:
            connection.execute("CREATE TABLE item (value int)")
        yield pair
        monkeypatch.setattr(primary_monitor, "IDLE_SECONDS", 0)
        wait_until(lambda: all(each.name != "primary monitor" for each in threading.enumerate()), "the monitors stop")


@asynccontextmanager
async def open_pool(url: str) -> AsyncIterator[MetadataPool]:
    pool = MetadataPool(url)
    await pool.open()
    try:
        yield pool
    finally:
        await pool.close()


def start_writes(pool: MetadataPool) -> list[asyncio.Task[object]]:
    """Start one write through each of the pool's three paths."""
    transaction = pool.transaction(lambda connection: connection.execute(INSERT), what="the item")
    return [asyncio.create_task(write) for write in (pool.fetch(INSERT, {}), pool.execute(INSERT, {}), transaction)]


async def test_an_unconfirmed_commit_is_neither_visible_nor_acknowledged(servers: ServerPair) -> None:
    url, local = servers.url(DATABASE), servers.primary.local_url(DATABASE)
    async with open_pool(url) as pool:
        assert await pool.fetch(ASYNC_COMMIT, {}) == [], "text indexes also wait for the standby"
        with servers.standby.frozen(), FailoverConnection.connect(url, autocommit=True) as blocking:
            abandoned = start_writes(pool)
            await until(lambda: rows(local, f"SELECT count(*) {WAITING}") == [(3,)])
            for write in abandoned:
                write.cancel()
            await asyncio.wait(abandoned)
            assert await pool.read(COUNT, {}) == [(0,)]

            writes = [*start_writes(pool), asyncio.create_task(asyncio.to_thread(blocking.execute, INSERT))]
            await until(lambda: rows(local, f"SELECT count(*) {WAITING}") == [(7,)])
            rows(local, f"SELECT pg_cancel_backend(pid) {WAITING}")
            outcomes = await asyncio.gather(*writes, return_exceptions=True)
            assert list(map(type, outcomes)) == [*[MetadataUnavailable] * 3, UnconfirmedCommit]


async def test_connections_leave_a_frozen_primary_and_do_not_return(
    servers: ServerPair, django_db_blocker: DjangoDbBlocker
) -> None:
    url = servers.url(DATABASE)

    def count_in_a_command() -> object:
        handler = ConnectionHandler({"default": django_database(url)})
        with django_db_blocker.unblock(), closing(handler["default"]) as connection, connection.cursor() as cursor:
            cursor.execute(COUNT.decode())
            return cursor.fetchall()

    async with open_pool(url) as pool:
        with FailoverConnection.connect(url, autocommit=True) as idle:
            with servers.primary.frozen():
                reading = asyncio.create_task(pool.read(COUNT, {}))
                await asyncio.to_thread(servers.promote)
                promoted_at = time.monotonic()
                assert await reading == [(0,)]
                await pool.execute(INSERT, {})
                assert await asyncio.to_thread(count_in_a_command) == [(1,)]
                assert time.monotonic() - promoted_at < RESPONSE_TIMEOUT_SECONDS / 2
            assert rows(servers.primary.local_url(DATABASE), COUNT.decode()) == [(0,)], "it would serve stale rows"
            with pytest.raises(psycopg.OperationalError):
                idle.execute(COUNT)
        assert await asyncio.to_thread(count_in_a_command) == [(1,)]
    # Another database has its own monitor, which has not seen the failover.
    with FailoverConnection.connect(servers.url("anvil_global")) as connection:
        assert connection.info.port == servers.standby.port


def test_a_primary_isolated_from_its_standbys_refuses_reads(
    servers: ServerPair, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(failover_connection, "RENEWAL_SECONDS", 0.1)
    url = servers.url(DATABASE).replace("@", f"@127.0.0.1:{free_ports(1)[0]},")
    with FailoverConnection.connect(url, autocommit=True) as connection, servers.standby.frozen():
        with pytest.raises(psycopg.OperationalError, match="may no longer be the primary"):
            wait_until(lambda: not connection.execute(COUNT).fetchall(), "reads are refused")
        with pytest.raises(psycopg.OperationalError, match="no standby confirms its commits"):
            FailoverConnection.connect(url, connect_timeout=1)
    with FailoverConnection.connect(url) as connection:
        assert connection.execute(COUNT).fetchall() == [(0,)]
