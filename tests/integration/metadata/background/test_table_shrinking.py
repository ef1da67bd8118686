"""The space of deleted rows returns to the file system, and the remaining rows do not change."""

from __future__ import annotations

from typing import Any

import psycopg
import pytest

from anvil_durability.databases import table_shrinking
from anvil_durability.databases.table_shrinking import TableShrinker
from tests.support.postgres import Databases

FILL = """
    INSERT INTO object_version (bucket_id, key, change, body)
    SELECT 1, n, n, convert_to(repeat(md5(n::text), %s / 32), 'UTF8') FROM generate_series(1, %s::int) n
    """
CONTENT = """
    SELECT (SELECT md5(string_agg(v::text, '' ORDER BY id)) FROM object_version v),
        (SELECT count(*) FROM journal), (SELECT count(*) FROM staged_version)
    """
TOAST_INDEX_FILE = """
    SELECT pg_relation_filenode(indexrelid) FROM pg_index JOIN pg_class t ON indrelid = reltoastrelid
    WHERE t.oid = 'object_version'::regclass
    """


def size_of(connection: psycopg.Connection[Any], function: str = "pg_table_size") -> int:
    [(size,)] = connection.execute(f"SELECT {function}('object_version')".encode()).fetchall()
    return int(size)


@pytest.mark.parametrize(
    ("body_bytes", "count", "deleted"),
    [(1000, 6000, "change <= 3000"), (32, 30_000, "change % 2 = 0"), (20_000, 600, "change % 2 = 0")],
    ids=["the older half", "every other", "large values"],
)
def test_deleting_half_of_the_rows_returns_their_space(
    databases: Databases, body_bytes: int, count: int, deleted: str
) -> None:
    with psycopg.connect(databases.regional_url, autocommit=True) as connection:
        connection.execute(FILL, [body_bytes, count])
        full = size_of(connection)
        connection.execute(f"DELETE FROM object_version WHERE {deleted}".encode())
        before = connection.execute(CONTENT).fetchall()
        TableShrinker(databases.regional_url, lambda: True).run()
        assert size_of(connection) < 0.6 * full
        assert connection.execute(CONTENT).fetchall() == before


def test_locked_rows_and_older_transactions_only_delay_it(databases: Databases) -> None:
    shrinker = TableShrinker(databases.regional_url, lambda: True)
    with psycopg.connect(databases.regional_url, autocommit=True) as connection:
        connection.execute(FILL, [32, 40_000])
        full = size_of(connection, "pg_total_relation_size")
        with psycopg.connect(databases.regional_url) as request:
            request.execute("DELETE FROM object_version WHERE change = 40000")
            connection.execute("DELETE FROM object_version WHERE change < 39000")
            shrinker.run()
        shrinker.run()
        assert size_of(connection, "pg_total_relation_size") < 0.1 * full
        assert connection.execute("SELECT count(*), max(change) FROM object_version").fetchall() == [(1000, 39_999)]


def test_requests_do_not_wait_for_a_scan_of_many_large_values(
    databases: Databases, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(table_shrinking, "MAX_REINDEXED_BYTES", 1 << 20)
    with psycopg.connect(databases.regional_url, autocommit=True) as connection:
        connection.execute(FILL, [20_000, 150])
        connection.execute(FILL.replace("SELECT 1,", "SELECT 2,").encode(), [32, 20_000])
        connection.execute("DELETE FROM object_version WHERE bucket_id = 2")
        before, index_bytes = connection.execute(TOAST_INDEX_FILE).fetchall(), size_of(connection, "pg_indexes_size")
        TableShrinker(databases.regional_url, lambda: True).run()
        assert size_of(connection, "pg_indexes_size") < 0.2 * index_bytes
        assert connection.execute(TOAST_INDEX_FILE).fetchall() == before, "its rebuild locks the table for a full scan"
