"""`anvil migrate` changes both databases, or none if it is asked only to report."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest
from django.core.management import load_command_class

from anvil_durability.databases.db_router import REGIONAL_ALIAS
from anvil_durability.databases.migrate import _MIGRATION_LOCK
from anvil_durability.databases.migration_state import expected_migrations
from anvil_site.migration_request import MigrationScope, read_migration_request
from tests.integration.node.test_database_identity import SECRETS
from tests.support.node_process import PRESENT, node_environment
from tests.support.postgres import Cluster
from tests.support.waiting import wait_until

DATABASES = {"GLOBAL_DATABASE_URL": "empty_global", "REGIONAL_DATABASE_URL": "empty_regional"}


@pytest.fixture
def environment(postgres_cluster: Cluster, tmp_path: Path) -> Iterator[dict[str, str]]:
    urls = {variable: postgres_cluster.create(name) for variable, name in DATABASES.items()}
    yield node_environment() | SECRETS | urls | {"REGION": "us-east-1", "STORAGE_PATH": str(tmp_path)}
    for name in DATABASES.values():
        postgres_cluster.drop(name)


def migrate(environment: dict[str, str], *words: str) -> subprocess.CompletedProcess[str]:
    command = PRESENT.command("migrate", *words)
    return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)


def have_tables(environment: dict[str, str]) -> list[bool]:
    found = []
    for variable in DATABASES:
        with psycopg.connect(environment[variable]) as connection:
            found.append(connection.execute("SELECT FROM pg_tables WHERE schemaname = 'public'").rowcount > 0)
    return found


def test_it_migrates_both_databases_unless_it_only_plans(environment: dict[str, str]) -> None:
    assert migrate(environment, "--noinput", "--plan").returncode == 0
    assert have_tables(environment) == [False, False]

    assert migrate(environment, "--noinput", "-v", "0", "--settings=anvil_site.settings").returncode == 0
    assert have_tables(environment) == [True, True]

    with psycopg.connect(environment["GLOBAL_DATABASE_URL"]) as connection:
        connection.execute("ALTER DATABASE empty_regional SET default_transaction_read_only = on")
    assert migrate(environment, "--check").returncode == 0


@pytest.mark.long
def test_a_check_and_an_app_reach_the_regional_database(environment: dict[str, str]) -> None:
    assert migrate(environment).returncode == 0
    previous, last = sorted(name for _, name in expected_migrations(REGIONAL_ALIAS))[-2:]
    assert migrate(environment, "--fake", "--database", "regional", "metadata", previous).returncode == 0

    assert migrate(environment, "--check", "--database", "default").returncode == 0
    assert migrate(environment, "--check").returncode == 1
    assert migrate(environment, "--check", "--database", "regional", "metadata").returncode == 1
    assert last in migrate(environment, "--plan").stdout.partition("Regional database")[2]

    assert migrate(environment, "metadata", "zero").returncode == 2
    assert migrate(environment, "--fake", "metadata").returncode == 0
    assert migrate(environment, "--check").returncode == 0


@pytest.mark.long
def test_the_migration_of_one_app_keeps_starting_nodes_waiting(environment: dict[str, str]) -> None:
    """It also does so if the database ends idle transactions, like the one that holds the lock."""
    assert migrate(environment).returncode == 0
    with psycopg.connect(environment["GLOBAL_DATABASE_URL"]) as connection:
        connection.execute("ALTER DATABASE empty_global SET idle_in_transaction_session_timeout = '1s'")
    with ThreadPoolExecutor(1) as background, psycopg.connect(environment["REGIONAL_DATABASE_URL"]) as connection:
        connection.execute("LOCK django_migrations")
        running = background.submit(migrate, environment, "metadata")
        waiting = "SELECT FROM pg_locks WHERE relation = 'django_migrations'::regclass AND NOT granted"
        wait_until(lambda: connection.execute(waiting).rowcount, "the command reads the applied migrations")
        with psycopg.connect(environment["GLOBAL_DATABASE_URL"], autocommit=True) as node:
            idle = "SELECT FROM pg_stat_activity WHERE state = 'idle in transaction' AND now() - state_change > '2s'"
            holder = f"{idle} AND datname = current_database()"
            wait_until(lambda: node.execute(holder).rowcount, "the lock has outlived the timeout")
            assert node.execute("SELECT pg_try_advisory_xact_lock(%s)", [_MIGRATION_LOCK]).fetchone() == (False,)
    assert running.result().returncode == 0


def test_it_leaves_a_database_empty_that_a_node_would_refuse(environment: dict[str, str]) -> None:
    result = migrate(environment | {"REGIONAL_DATABASE_URL": environment["GLOBAL_DATABASE_URL"] + "&sslmode=disable"})
    assert (result.returncode, "name the same database" in result.stderr) == (1, True), result.stderr
    assert have_tables(environment) == [False, False]


def test_a_check_of_a_mistyped_path_creates_no_database(tmp_path: Path) -> None:
    result = migrate(node_environment() | {"STORAGE_PATH": str(tmp_path / "mistyped")}, "--check")
    assert (result.returncode, "No node has served" in result.stderr) == (1, True), result.stderr
    assert not (tmp_path / "mistyped").exists()


@pytest.mark.parametrize("mistake", ["--dry-run", "--database=global", "--fake-initial", "--plan --prune control"])
def test_a_mistyped_flag_creates_no_database(tmp_path: Path, mistake: str) -> None:
    result = migrate(node_environment() | {"STORAGE_PATH": str(tmp_path / "new")}, *mistake.split())
    assert (result.returncode, re.split("[ =]", mistake)[0] in result.stderr) == (2, True), result.stderr
    assert not (tmp_path / "new").exists()


@pytest.mark.parametrize(
    ("mistake", "advice"),
    [
        ("metadata 0072 --database default", "use --database regional"),
        ("control --database regional", "use --database default"),
        ("metadata 0072", "add --database regional"),
        ("--prune --database regional", "add its name"),
        ("regional", "there is no app 'regional'"),
    ],
)
def test_an_app_needs_its_own_database(tmp_path: Path, mistake: str, advice: str) -> None:
    result = migrate(node_environment() | {"STORAGE_PATH": str(tmp_path / "new")}, *mistake.split())
    assert (result.returncode, advice in result.stderr) == (2, True), result.stderr
    assert not (tmp_path / "new").exists()


def test_every_flag_of_django_is_accepted() -> None:
    for action in load_command_class("django.core", "migrate").create_parser("anvil", "migrate")._actions:
        values = [] if action.nargs == 0 else [str(next(iter(action.choices or ["value"])))]
        for flag in set(action.option_strings) - {"-h", "--help"}:  # Help needs no database.
            assert read_migration_request(["control", flag, *values]).scope is not MigrationScope.ALL


def test_a_new_embedded_database_is_created_whole_if_one_is_named(tmp_path: Path) -> None:
    environment = node_environment() | {"STORAGE_PATH": str(tmp_path / "new")}
    assert migrate(environment, "--database", "default").returncode == 0
    assert migrate(environment, "--check", "--database", "regional").returncode == 0
    assert "No migrations to apply" in migrate(environment, "--database", "regional").stdout


@pytest.mark.parametrize("words", ["migrate --help", "help migrate"])
def test_the_help_describes_both_databases(words: str) -> None:
    result = subprocess.run(PRESENT.command(*words.split()), env=node_environment(), capture_output=True, check=True)
    assert b"both databases" in result.stdout
