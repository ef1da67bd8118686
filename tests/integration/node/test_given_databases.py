"""Databases that will not do are refused by name; doubtful servers are warned about; poolers will do."""

from __future__ import annotations

import logging
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest
from psycopg import sql
from pytest_django import DjangoDbBlocker

from anvil_durability.databases import migrate
from anvil_durability.databases.external_checks import UnsuitableDatabase, check_external_databases
from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE
from control.services.topology import database_health
from tests.support.postgres import Cluster, Databases, django_connected_to
from tests.support.programs.pgbouncer import pgbouncer
from tests.support.programs.server_pair import server_pair
from tests.support.waiting import wait_until


def set_for_database(url: str, setting: str, value: str) -> None:
    with psycopg.connect(url, autocommit=True) as connection:
        name = sql.Identifier(connection.info.dbname)
        connection.execute(
            sql.SQL("ALTER DATABASE {} SET {} = {}").format(name, sql.Identifier(setting), sql.Literal(value))
        )


def test_asynchronous_commits_are_refused(databases: Databases) -> None:
    urls = {"default": databases.global_url, "regional": databases.regional_url}
    check_external_databases(urls)
    set_for_database(databases.regional_url, "synchronous_commit", "off")
    with pytest.raises(UnsuitableDatabase, match=r"REGIONAL_DATABASE_URL: .* synchronous_commit = off.*ALTER ROLE"):
        check_external_databases(urls)
    set_for_database(databases.regional_url, "synchronous_commit", "local")
    check_external_databases(urls)


def test_a_standby_that_may_lack_commits_is_refused_or_reported(
    tmp_path: Path, django_db_blocker: DjangoDbBlocker
) -> None:
    with server_pair(tmp_path, synchronous=False, migrated=True) as pair:
        with psycopg.connect(pair.primary.local_url("postgres"), autocommit=True) as connection:
            wait_until(lambda: connection.execute("SELECT FROM pg_stat_replication").rowcount, "the standby follows")
        with pytest.raises(UnsuitableDatabase, match="GLOBAL_DATABASE_URL: commits do not wait for the standby"):
            check_external_databases({"default": pair.url("postgres")})
        check_external_databases({"default": pair.primary.local_url("postgres")})
        check_external_databases({"default": pair.url(GLOBAL_DATABASE)})  # It is in use.
        for url, count in ((pair.url, 1), (pair.primary.local_url, 0)):
            with (
                django_db_blocker.unblock(),
                django_connected_to(Databases(url(GLOBAL_DATABASE), url(REGIONAL_DATABASE))),
            ):
                assert sum("would lose acknowledged" in each for each in database_health.measure().problems) == count


@pytest.mark.parametrize(
    ("setting", "value", "said"),
    [
        ("default_transaction_read_only", "on", "default_transaction_read_only = on.*ALTER ROLE"),
        ("search_path", "nowhere", "no schema of its search_path exists.*search_path = public"),
    ],
)
def test_unsuitable_database_defaults_are_refused(databases: Databases, setting: str, value: str, said: str) -> None:
    set_for_database(databases.global_url, setting, value)
    with pytest.raises(UnsuitableDatabase, match=f"GLOBAL_DATABASE_URL: .*{said}"):
        check_external_databases({"default": databases.global_url})


def test_a_non_utf8_encoding_is_refused_unless_the_database_is_in_use(postgres_cluster: Cluster) -> None:
    url = postgres_cluster.url("latin")
    with psycopg.connect(postgres_cluster.url(), autocommit=True) as connection:
        connection.execute("CREATE DATABASE latin ENCODING 'LATIN1' TEMPLATE template0 LOCALE 'C'")
    try:
        with pytest.raises(UnsuitableDatabase, match="the encoding LATIN1, which cannot store every object key"):
            check_external_databases({"default": url})
        with psycopg.connect(url, autocommit=True) as connection:
            connection.execute("CREATE TABLE django_migrations ()")
        check_external_databases({"default": url})  # what a node has served goes on, with a warning
    finally:
        postgres_cluster.drop("latin")


def test_an_old_server_is_refused_unless_it_is_in_use(
    postgres_cluster: Cluster, databases: Databases, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr("anvil_durability.databases.external_checks.MINIMUM_SERVER_VERSION", 990000)
    with pytest.raises(
        UnsuitableDatabase, match=r"GLOBAL_DATABASE_URL: the server runs PostgreSQL \d+. Use version 99 or"
    ):
        check_external_databases({"default": postgres_cluster.url()})
    check_external_databases({"default": databases.global_url})
    assert "Database server is too old" in caplog.messages


def test_a_non_default_isolation_level_is_refused_only_behind_a_pooler(databases: Databases, tmp_path: Path) -> None:
    """Elsewhere each session is set to what it needs."""
    set_for_database(databases.regional_url, "default_transaction_isolation", "repeatable read")
    check_external_databases({"regional": databases.regional_url})
    with (
        pgbouncer(tmp_path, databases.regional_url) as through,
        pytest.raises(
            UnsuitableDatabase, match=r"default_transaction_isolation = repeatable read, .*SET .*'read committed'"
        ),
    ):
        check_external_databases({"regional": through(databases.regional_url)})


def test_a_server_without_fsync_causes_a_warning(databases: Databases, caplog: pytest.LogCaptureFixture) -> None:
    """The tests' own server is one."""
    with caplog.at_level(logging.WARNING, "anvil_durability.databases.external_checks"):
        check_external_databases({"default": databases.global_url})
    assert [(record.__dict__["database"], record.__dict__["setting"]) for record in caplog.records] == [
        ("default", "fsync"),
        ("default", "full_page_writes"),
    ]


def test_an_unreachable_server_is_reported_with_its_option_name() -> None:
    with pytest.raises(
        UnsuitableDatabase, match=r"REGIONAL_DATABASE_URL: the database is unreachable: .*refused"
    ) as raised:
        check_external_databases({"regional": "postgresql://anvil:hidden-away@127.0.0.1:1/x"})
    assert "hidden-away" not in str(raised.value)


def test_the_global_and_regional_databases_must_differ(databases: Databases) -> None:
    """Its migrations would be taken for applied, and no bucket could be made."""
    again = databases.global_url + ("&" if "?" in databases.global_url else "?") + "application_name=other"
    with pytest.raises(
        UnsuitableDatabase, match="GLOBAL_DATABASE_URL and REGIONAL_DATABASE_URL name the same database"
    ):
        check_external_databases({"default": databases.global_url, "regional": again})


def test_a_pooler_is_detected_and_does_not_hide_a_duplicate_database(
    databases: Databases, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    with pgbouncer(tmp_path, databases.global_url) as through, caplog.at_level(logging.INFO):
        check_external_databases({"default": databases.global_url, "regional": through(databases.regional_url)})
        assert [record.__dict__.get("option") for record in caplog.records if "pooler" in record.message] == [
            "REGIONAL_DATABASE_URL"
        ]
        with pytest.raises(UnsuitableDatabase, match="name the same database"):
            check_external_databases({"default": databases.global_url, "regional": through(databases.global_url)})


def test_nodes_waiting_for_the_migration_lock_do_not_exhaust_the_pooler(
    databases: Databases, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """More of them than the pooler has connections."""
    migrated, looks = threading.Event(), list[str]()

    def is_missing(_: str, alias: str) -> bool:
        looks.append(alias)
        return not migrated.is_set()

    monkeypatch.setattr(migrate, "lacks_migrations", is_missing)
    with (
        pgbouncer(tmp_path, databases.global_url, size=2) as through,
        ThreadPoolExecutor(6) as nodes,
        psycopg.connect(databases.global_url) as migrating,
    ):
        migrating.execute("SELECT pg_advisory_xact_lock(%s)", [migrate._MIGRATION_LOCK])
        urls = {"default": through(databases.global_url), "regional": through(databases.regional_url)}
        waiting = [nodes.submit(migrate.migrate, urls) for _ in range(6)]
        wait_until(lambda: len(looks) == 12, "all have seen that something is missing")
        with psycopg.connect(urls["default"], autocommit=True, prepare_threshold=None) as connection:
            for _ in range(200):
                connection.execute("SELECT 1")
        migrated.set()
        migrating.rollback()
        assert [each.result(30) for each in waiting] == [[]] * 6
