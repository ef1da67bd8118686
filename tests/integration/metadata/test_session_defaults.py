"""A database whose defaults are not PostgreSQL's own: every session of ours is set to what the code relies on."""

from __future__ import annotations

import asyncio

import psycopg
import pytest
from django.db import connections, transaction
from psycopg import sql

from dataplane.contracts.objects import DeleteItem
from dataplane.metadata.store import MetadataStore
from tests.support.metadata import assert_consistent, make_bucket, make_inline
from tests.support.postgres import Databases, django_connected_to

DEFAULTS = {
    "default_transaction_isolation": "repeatable read",
    "standard_conforming_strings": "off",
    "array_nulls": "off",
    "datestyle": "SQL, DMY",
    "intervalstyle": "sql_standard",
    "bytea_output": "escape",
    "timezone": "Asia/Tokyo",
    "statement_timeout": "20s",
    "lock_timeout": "20s",
    "idle_in_transaction_session_timeout": "60s",
    "idle_session_timeout": "60s",
}


@pytest.fixture
def odd(databases: Databases) -> Databases:
    with psycopg.connect(databases.regional_url, autocommit=True) as connection:
        for name, value in DEFAULTS.items():
            connection.execute(
                sql.SQL("ALTER DATABASE {} SET {} = {}").format(
                    sql.Identifier(connection.info.dbname), sql.Identifier(name), sql.Literal(value)
                )
            )
    return databases


async def test_writers_of_a_key_wait_for_each_other(odd: Databases) -> None:
    """In one snapshot for the whole transaction the second would fail, or decide on what is no longer there."""
    url = odd.regional_url
    store = MetadataStore(url)
    await store.open()
    bucket = make_bucket(url)
    async with store.pool.connection() as connection, connection.transaction():
        cursor = await connection.execute("SHOW transaction_isolation")
        assert await cursor.fetchone() == ("read committed",)
    await asyncio.gather(*(store.put(bucket, make_inline(bucket, "k", b"\\\x00'")) for _ in range(20)))
    found = await store.lookup(bucket, "k")
    assert found is not None
    assert found.last_modified.utcoffset() is not None
    await store.delete(bucket, [DeleteItem("k")])
    assert_consistent(url)
    await store.close()


def test_so_is_every_session_of_django(odd: Databases) -> None:
    with django_connected_to(odd), transaction.atomic(using="regional"):
        with connections["regional"].cursor() as cursor:
            for name, wanted in (("transaction_isolation", "read committed"), ("statement_timeout", "0")):
                cursor.execute(f"SHOW {name}")
                assert cursor.fetchone() == (wanted,)
