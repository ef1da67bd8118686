"""Statements that keep their place on a connection: what others do with the connection in between does not matter."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

import pytest

from dataplane.errors import InvalidArgument, MetadataUnavailable
from dataplane.metadata.database import direct_statements
from dataplane.metadata.database.direct_statements import number_placeholders
from dataplane.metadata.database.pool import MetadataPool

ECHO = b"SELECT %(text)s::text, %(number)s::bigint, %(text)s::text || '%%'"


@pytest.fixture
async def pool(regional_url: str) -> AsyncIterator[MetadataPool]:
    """Of one connection, so that all share it."""
    pool = MetadataPool(regional_url, size=1, wait_seconds=5.0)
    await pool.open()
    yield pool
    await pool.close()


def test_placeholders_are_numbered_by_name() -> None:
    assert number_placeholders(ECHO) == (b"SELECT $1::text, $2::bigint, $1::text || '%'", ("text", "number"))


async def test_values_come_back(pool: MetadataPool) -> None:
    for text, number in (("a", 1), (None, 2), ("ä" * 100_000, None), ("b", 1 << 40)):
        assert await pool.fetch(ECHO, {"text": text, "number": number}) == [(text, number, text and text + "%")]


async def test_a_list_may_have_larger_numbers_than_earlier_ones(pool: MetadataPool) -> None:
    query = b"SELECT %(small)s::smallint[], %(ids)s::bigint[]"
    for ids in ([1], [40_000], [], [2, 1 << 40]):
        assert await pool.fetch(query, {"small": [7], "ids": ids}) == [([7], ids)]


async def test_rows_equal_those_of_a_psycopg_cursor(pool: MetadataPool) -> None:
    query = b"""
        SELECT n, n > 1, %(text)s::text, %(data)s::bytea, %(numbers)s::bigint[], to_timestamp(n),
               md5(n::text)::uuid, jsonb_build_object('n', n)
        FROM generate_series(1, %(rows)s::int) AS n
    """
    for text, data, numbers, rows in (("ä", b"\0\xff", [1, 1 << 40], 3), (None, None, None, 1), ("", b"", [0], 0)):
        parameters = {"text": text, "data": data, "numbers": numbers, "rows": rows}
        async with pool.connection() as connection:
            expected = await (await connection.execute(query, parameters, binary=True)).fetchall()
        assert len(expected) == rows
        assert await pool.fetch(query, parameters) == expected


async def test_what_was_prepared_may_be_discarded(pool: MetadataPool) -> None:
    assert await pool.fetch(ECHO, {"text": "a", "number": 1}) == [("a", 1, "a%")]
    async with pool.connection() as connection:
        await connection.execute("DEALLOCATE ALL")
    assert await pool.fetch(ECHO, {"text": "b", "number": 2}) == [("b", 2, "b%")]


async def test_a_connection_keeps_a_bounded_number_of_plans(
    pool: MetadataPool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(direct_statements, "MAX_PREPARED", 5)
    for number in range(12):
        assert await pool.fetch(b"SELECT %d" % number, {}) == [(number,)]
    assert (await pool.fetch(b"SELECT count(*) FROM pg_prepared_statements", {}))[0][0] <= 6


async def test_a_refused_statement_leaves_the_connection_as_it_was(pool: MetadataPool) -> None:
    with pytest.raises(InvalidArgument):
        await pool.fetch(b"SELECT %(text)s::text::bigint", {"text": "no number"})
    assert await pool.fetch(b"SELECT 1", {}) == [(1,)]


async def test_nobody_waits_for_the_statement_of_who_left(pool: MetadataPool) -> None:
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(0.1):
            await pool.fetch(b"SELECT pg_sleep(600)", {})
    async with asyncio.timeout(30):
        assert await pool.fetch(b"SELECT 1", {}) == [(1,)]


async def test_a_connection_that_was_cut_is_replaced(pool: MetadataPool) -> None:
    with pytest.raises(MetadataUnavailable):
        await pool.fetch(b"SELECT pg_terminate_backend(pg_backend_pid())", {})
    assert await pool.read(b"SELECT 1", {}) == [(1,)]
