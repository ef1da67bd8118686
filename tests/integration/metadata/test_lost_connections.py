"""Reads and writes continue after the database has closed their idle connections, or has stopped responding."""

from __future__ import annotations

import asyncio
import itertools
from pathlib import Path

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from dataplane.errors import MetadataUnavailable
from dataplane.metadata.database import timeout_connection
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.timeout_connection import OUTAGE_THRESHOLD
from dataplane.metadata.store import MetadataStore
from tests.support.metadata import assert_consistent, make_bucket, make_inline
from tests.support.programs.silent_relay import silent_relay
from tests.support.waiting import until


async def cut_all_connections(regional_url: str) -> None:
    async with await psycopg.AsyncConnection.connect(regional_url, autocommit=True) as connection:
        await connection.execute(
            "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity"
            " WHERE datname = current_database() AND pid <> pg_backend_pid()"
        )


async def test_reads_go_on(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    await asyncio.gather(*(store.put(bucket, make_inline(bucket, f"k{number}")) for number in range(20)))
    for _ in range(3):
        await cut_all_connections(regional_url)
        found = await asyncio.gather(*(store.lookup(bucket, f"k{number}") for number in range(20)))
        assert all(found)
        await cut_all_connections(regional_url)
        assert len((await store.list_objects(bucket)).objects) == 20


async def test_no_write_is_sent_on_a_closed_connection(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    await asyncio.gather(*(store.put(bucket, make_inline(bucket, f"k{number}")) for number in range(20)))
    await cut_all_connections(regional_url)
    await store.put(bucket, make_inline(bucket, "k0"))
    await asyncio.gather(*(store.put(bucket, make_inline(bucket, f"k{number}")) for number in range(20)))
    assert_consistent(regional_url)


async def test_lookups_go_on_after_every_connection_went_silent(
    regional_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The server's host is gone without a word and another one answers: no lookup waits for the dead."""
    monkeypatch.setattr(timeout_connection, "RESPONSE_TIMEOUT_SECONDS", 0.5)
    bucket = make_bucket(regional_url)
    async with silent_relay(regional_url) as relay:
        store = MetadataStore(relay.url)
        await store.open()
        await asyncio.gather(*(store.put(bucket, make_inline(bucket, f"k{number}")) for number in range(20)))
        relay.silence()
        async with asyncio.timeout(60):
            assert all(await asyncio.gather(*(store.lookup(bucket, f"k{number}") for number in range(20))))
        await store.close()


async def test_a_caller_that_is_cancelled_as_it_gets_a_connection_stops(regional_url: str) -> None:
    """A finished task hands its connection to its lease renewal and cancels it, which must end the renewal."""
    pool = MetadataPool(regional_url, size=1, wait_seconds=5.0)
    await pool.open()
    try:
        for turns in range(6):
            async with pool.connection() as connection:
                waiting = asyncio.create_task(pool.read(b"SELECT pg_sleep(0.05)", {}))
                await connection.execute("SELECT pg_sleep(0.02)")
            for _ in range(turns):
                await asyncio.sleep(0)
            was_running = waiting.cancel()
            await asyncio.wait([waiting])
            assert waiting.cancelled() == was_running
        assert await pool.read(b"SELECT 1", {}) == [(1,)]
    finally:
        await pool.close()


async def test_callers_that_are_cancelled_take_no_connection_with_them(regional_url: str) -> None:
    """One waits in line and leaves; another gives its connection back at that moment and is cancelled too."""
    pool = MetadataPool(regional_url, size=1, wait_seconds=5.0)
    await pool.open()

    async def hold(enough: asyncio.Event) -> None:
        async with pool.connection():
            await enough.wait()

    async def turns(count: int) -> None:
        for _ in range(count):
            await asyncio.sleep(0)

    for before, after in itertools.product(range(6), range(6)):
        enough = asyncio.Event()
        holding, waiting = [asyncio.create_task(hold(enough)) for _ in range(2)]
        await turns(20)
        waiting.cancel()
        await turns(before)
        enough.set()
        await turns(after)
        holding.cancel()
        await asyncio.wait([holding, waiting])
        assert await pool.fetch(b"SELECT 1", {}) == [(1,)], f"lost after {before} and {after} turns of the loop"
    await pool.close()


async def test_who_waits_in_line_is_served_when_the_database_is_back(
    regional_url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """The pool gives up connecting before that, and nobody new comes to make it try again. Who comes once it has been
    away for long is refused soon."""
    monkeypatch.setattr("dataplane.metadata.database.pool.RECONNECT_SECONDS", 0.2)
    target = conninfo_to_dict(regional_url)
    sockets = tmp_path / "sockets"
    sockets.symlink_to(str(target["host"]))
    pool = MetadataPool(make_conninfo(regional_url, host=str(sockets)), size=1, wait_seconds=600)
    await pool.open()
    sockets.unlink()
    await cut_all_connections(regional_url)
    reading = asyncio.create_task(pool.read(b"SELECT 1", {}))
    await until(lambda: caplog.text.count("reconnection attempt") >= OUTAGE_THRESHOLD, "the pool has given up")
    async with asyncio.timeout(60):
        with pytest.raises(MetadataUnavailable):
            await pool.read(b"SELECT 1", {})
    sockets.symlink_to(str(target["host"]))
    assert await reading == [(1,)]
    await pool.close()


async def test_nobody_there() -> None:
    store = MetadataStore("postgresql:///nothing?host=/nonexistent", wait_seconds=0.2)
    with pytest.raises(MetadataUnavailable):
        await store.open()
    await store.close()
