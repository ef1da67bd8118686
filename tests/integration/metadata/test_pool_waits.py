"""More statements than connections: who waits, waits in a bounded line for a bounded time, and is told 503."""

from __future__ import annotations

import asyncio

import psycopg
import pytest
from prometheus_client import REGISTRY

from dataplane.errors import MetadataUnavailable, Overloaded
from dataplane.metadata.database.pool import MetadataPool
from s3gateway.error_map import to_s3_error
from tests.support.requesters import start_as
from tests.support.waiting import until

ONE = b"SELECT 1"


async def test_a_wait_for_a_connection_ends(regional_url: str) -> None:
    pool = MetadataPool(regional_url, size=1, wait_seconds=0.3)
    await pool.open()
    try:
        async with pool.connection():
            with pytest.raises((MetadataUnavailable, Overloaded)) as refused:
                await pool.fetch(ONE, {})
            assert to_s3_error(refused.value).status == 503
        assert await pool.fetch(ONE, {}) == [(1,)]
    finally:
        await pool.close()


async def test_those_who_wait_are_counted(regional_url: str) -> None:
    pool = MetadataPool(regional_url, size=1, wait_seconds=30.0)
    await pool.open()
    try:
        async with pool.connection():
            waiting = [asyncio.create_task(pool.fetch(ONE, {})) for _ in range(3)]
            await until(lambda: REGISTRY.get_sample_value("anvil_database_waiting") == 3, "three are counted")
        assert await asyncio.gather(*waiting) == [[(1,)]] * 3
    finally:
        await pool.close()


async def test_costly_requests_leave_connections_to_others(regional_url: str) -> None:
    pool, blocked = MetadataPool(regional_url, size=4), b"SELECT 1 FROM pg_advisory_xact_lock_shared(1)"
    await pool.open()
    try:
        async with await psycopg.AsyncConnection.connect(regional_url) as locker:
            await locker.execute("SELECT pg_advisory_xact_lock(1)")
            costly = [start_as("a/busy", pool.read(blocked, {}), is_costly=True) for _ in range(64)]
            assert await start_as("a/quiet", pool.read(ONE, {}), is_costly=True) == [(1,)]
            costly += [start_as(name, pool.read(blocked, {}), is_costly=True) for name in "bcdef"]
            assert await start_as("a/busy", pool.read(ONE, {})) == [(1,)]
            assert not any(task.done() for task in costly)
        await asyncio.gather(*costly)
    finally:
        await pool.close()


async def test_tenants_and_apps_take_turns_for_a_connection(regional_url: str) -> None:
    pool, order = MetadataPool(regional_url, size=1), []

    async def read(name: str) -> None:
        await pool.read(ONE, {})
        order.append(name)

    await pool.open()
    try:
        async with pool.connection():
            waiting = [start_as(name, read(name)) for name in [*["a/busy"] * 20, "a/quiet", "b"]]
            await asyncio.sleep(0)
        await asyncio.gather(*waiting)
        assert order[:3] == ["a/busy", "b", "a/quiet"]
    finally:
        await pool.close()
