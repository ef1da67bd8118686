"""Counts the rows that PostgreSQL reads for a request."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable
from contextlib import asynccontextmanager

import psycopg

from dataplane.metadata.store import MetadataStore

TABLES = "SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace AND relkind = 'r'"
ROWS_READ = b"""
    SELECT sum(pg_stat_get_tuples_returned(oid))::bigint FROM pg_class WHERE relnamespace = 'public'::regnamespace
"""


@asynccontextmanager
async def single_connection_store(url: str) -> AsyncIterator[MetadataStore]:
    """Yield a store with a single connection, because only a session itself can publish its statistics at once."""
    with psycopg.connect(url, autocommit=True) as connection:
        for (table,) in connection.execute(TABLES).fetchall():  # Autovacuum would change the plans during a test.
            connection.execute(f"ALTER TABLE {table} SET (autovacuum_enabled = off)")
    store = MetadataStore(url, pool_size=1)
    await store.open()
    try:
        yield store
    finally:
        await store.close()


async def rows_read(store: MetadataStore, request: Awaitable[object]) -> int:
    async def total() -> int:
        await store.pool.execute(b"SELECT pg_stat_force_next_flush()", {})
        return (await store.pool.read(ROWS_READ, {}))[0][0]

    before = await total()
    await request
    return await total() - before
