"""Every hand-written statement fits the migrated schema, and finds its rows by an index."""

from __future__ import annotations

import importlib
import pkgutil
import re
from collections.abc import Iterator

import psycopg
import psycopg._queries
import pytest
from psycopg.adapt import Transformer

from dataplane.metadata.database.tables import Statement
from tests.support.postgres import Databases

PLACEHOLDER = re.compile(r"%\((\w+)\)s")


PACKAGES_WITH_SQL = (
    "metadata",
    "notifications",
    "personaldb",
    "replication",
    "search.postgres",
    "search.vectors",
    "tables",
)


def all_statements() -> Iterator[tuple[str, Statement]]:
    packages = [importlib.import_module(f"dataplane.{name}") for name in PACKAGES_WITH_SQL]
    for module_info in (
        info for each in packages for info in pkgutil.walk_packages(each.__path__, f"{each.__name__}.")
    ):
        module = importlib.import_module(module_info.name)
        for name, value in vars(module).items():
            if isinstance(value, Statement):
                yield f"{module_info.name.rpartition('.')[2]}.{name}", value


STATEMENTS = dict(all_statements())

READS_A_WHOLE_TABLE = {
    "shard_counts.COUNT_LAYOUTS",  # checks every blob; runs only together with COUNT_SHARDS
    "shard_counts.COUNT_SHARDS",  # adds up all shards by nature; when somebody looks at the cluster
    "index_rows.START_REBUILD",  # all indexes by nature; a row for each bucket that has one
    "index_rows.UNFINISHED",  # likewise
    "journal.TRIM_DEFAULT_PARTITION",  # the partition of last resort, empty as a rule; in pieces, every hour
    "restored_journal.POSITION_IS_AHEAD",  # a handful of rows
    "task_rows.COUNTS",  # counts everything by nature; a few times a minute
    # The usage ledger has one row, and its batches and changes of classes are consumed every few seconds.
    *(f"class_totals.{name}" for name in ("COMPACT", "CORRECT", "IS_UNCHECKED")),
    *(f"ledger.{name}" for name in ("COMPACT", "HAS_BACKLOG", "LOCK", "MARK", "READ_PAGE", "READ_STATE", "RESTART")),
    "class_totals.DIFFERENCE",  # counts all versions by nature; once after an upgrade or a recovery
    "ledger.CLEAR",  # after a restore
    "ledger.HAS_CHANGED",  # compares every bucket's total by nature
    "ledger.MEASURE",  # likewise
    "ledger.PRUNE",  # a row for each worker process of the last months
}


def prepared_form(text: str) -> tuple[str, int]:
    """Named placeholders into $1, $2 ...: PostgreSQL then derives every type by itself or refuses."""
    numbers: dict[str, int] = {}

    def number(match: re.Match[str]) -> str:
        return f"${numbers.setdefault(match[1], len(numbers) + 1)}"

    return PLACEHOLDER.sub(number, text), len(numbers)


@pytest.fixture(scope="module")
def connection(module_databases: Databases) -> Iterator[psycopg.Connection]:
    with psycopg.connect(module_databases.regional_url, autocommit=True) as connection:
        connection.execute("SET plan_cache_mode = force_generic_plan")
        connection.execute("SET enable_seqscan = off")
        yield connection


def test_there_are_statements() -> None:
    assert len(STATEMENTS) > 30
    assert set(STATEMENTS.items()) == set(all_statements()), "two statements have the same name"
    assert STATEMENTS.keys() >= READS_A_WHOLE_TABLE


@pytest.mark.parametrize("name", sorted(STATEMENTS))
def test_the_driver_splits_each_text_once(name: str) -> None:
    """A text that is too long for its cache costs the event loop up to 0.2 ms at every call."""
    text = STATEMENTS[name]
    parameters = dict.fromkeys(PLACEHOLDER.findall(text.decode()))
    hits = []
    for _ in range(2):
        psycopg._queries.PostgresQuery(Transformer()).convert(text, parameters)
        hits.append(psycopg._queries._query2pg.cache_info().hits)
    assert hits[1] == hits[0] + 1


def plan_of(name: str, connection: psycopg.Connection) -> str:
    text, parameters = prepared_form(STATEMENTS[name].decode())
    connection.execute(f"PREPARE probe AS {text}")
    try:
        arguments = f"({', '.join(['NULL'] * parameters)})" if parameters else ""
        return "\n".join(row[0] for row in connection.execute(f"EXPLAIN EXECUTE probe{arguments}"))
    finally:
        connection.execute("DEALLOCATE probe")


@pytest.mark.parametrize("name", sorted(STATEMENTS))
def test_statement_fits_the_schema(name: str, connection: psycopg.Connection) -> None:
    plan = plan_of(name, connection)
    assert ("Seq Scan" in plan) == (name in READS_A_WHOLE_TABLE), plan


def test_no_statement_walks_an_index_of_all_versions(connection: psycopg.Connection) -> None:
    """The indexes on keys are partial. A condition that matches none of them reads the primary key from end to end."""
    scans = re.compile(r"Scan (?:Backward )?(?:using|on) object_version_\w+.*\n?(.*)")
    walking = {
        name
        for name, text in STATEMENTS.items()
        if b"object_version" in text
        for detail in scans.findall(plan_of(name, connection))
        if not re.search(r"Index Cond: .*id = ", detail)
    }
    assert walking == {"staging.BACKFILL", "blob_classes.NEXT_VERSIONS"}


@pytest.mark.parametrize("name", ["multipart.PRUNE_COMPLETED", "upload_cleanup.OLD_UPLOADS"])
def test_what_is_old_is_found_without_reading_what_is_young(name: str, connection: psycopg.Connection) -> None:
    aged = [line for line in plan_of(name, connection).splitlines() if "make_interval" in line]
    assert aged
    assert all("Index Cond" in line for line in aged), aged


@pytest.mark.parametrize(
    "name", ["key_lock.LOCK_ROWS", "lookup.NULL_VERSION_OF_KEY", "lookup.VERSION_BY_ID", "version_listing.MARKER_ROW"]
)
def test_one_version_is_found_without_reading_the_others(name: str, connection: psycopg.Connection) -> None:
    plan = plan_of(name, connection)
    assert "object_version_by_id" in plan
    assert "object_version_noncurrent" not in plan, "that index has every past version of the key"
