"""Runs one PostgreSQL server per test process, and clones test databases from the two that a new node has.

The server is Anvil's embedded PostgreSQL in a temporary directory, started on first use. It does not use fsync, because
durability tests start real nodes instead.
"""

from __future__ import annotations

import atexit
import functools
import itertools
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import psycopg
from psycopg import sql

from anvil_durability.databases.binaries import find_binaries
from anvil_durability.databases.database_urls import django_database
from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE, EmbeddedPostgres
from tests.support.node_process import give_database

TEST_SETTINGS = {
    "fsync": "off",
    "full_page_writes": "off",
    "shared_buffers": "64MB",
    "max_connections": "200",
    "autovacuum_naptime": "1h",
}


@dataclass(frozen=True, slots=True)
class Databases:
    """URLs of one pair of migrated databases."""

    global_url: str
    regional_url: str


class Cluster:
    """A running server. `url(name)`, `create(name, template)`, `drop(name)`, `databases()`."""

    def __init__(self, directory: Path) -> None:
        give_database(directory)
        self._server = EmbeddedPostgres(directory / "postgres", settings=TEST_SETTINGS)
        self._server.start()
        self._numbers = itertools.count(1)

    def url(self, database: str = "postgres") -> str:
        return self._server.url(database)

    def stop(self) -> None:
        self._server.stop()

    def crash(self) -> None:
        """End the server without a checkpoint, and start it again."""
        self._server.abandon()
        self._server.start()

    def create(self, name: str, *, template: str = "template0") -> str:
        self._run(
            sql.SQL("CREATE DATABASE {} TEMPLATE {} STRATEGY FILE_COPY").format(
                sql.Identifier(name), sql.Identifier(template)
            )
        )
        return self.url(name)

    def drop(self, name: str) -> None:
        self._run(sql.SQL("DROP DATABASE IF EXISTS {} WITH (FORCE)").format(sql.Identifier(name)))

    @contextmanager
    def databases(self) -> Iterator[Databases]:
        """Two fresh databases with every migration applied; dropped afterwards, whoever is still connected."""
        number = next(self._numbers)
        names = (f"global_{number}", f"regional_{number}")
        try:
            yield Databases(
                self.create(names[0], template=GLOBAL_DATABASE),
                self.create(names[1], template=REGIONAL_DATABASE),
            )
        finally:
            for name in names:
                self.drop(name)

    def _run(self, statement: sql.Composed) -> None:
        with psycopg.connect(self.url(), autocommit=True) as connection:
            connection.execute(statement)


def postgres_programs() -> Path:
    """Return the directory of the `pg_dump` and `pg_restore` that match the server."""
    return find_binaries()


def dump_database(url: str) -> bytes:
    return subprocess.check_output([postgres_programs() / "pg_dump", "--format=custom", url])


def restore_database(url: str, dump: bytes) -> None:
    """Replace the content of a database, which may be in use."""
    with psycopg.connect(url) as connection:
        connection.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
    command = [postgres_programs() / "pg_restore", "--no-owner", "--single-transaction", "--dbname", url]
    subprocess.run(command, input=dump, check=True)


@functools.cache
def test_cluster() -> Cluster:
    """The cluster of this test process; started on first use, removed at exit."""
    directory = Path(tempfile.mkdtemp(prefix="anvil-test-"))
    directory.chmod(0o755)
    cluster = Cluster(directory)

    def remove() -> None:
        cluster.stop()
        shutil.rmtree(directory, ignore_errors=True)

    atexit.register(remove)
    return cluster


test_cluster.__test__ = False  # type: ignore[attr-defined] # the name is not a test's


@contextmanager
def django_connected_to(databases: Databases) -> Iterator[None]:
    """Points Django's two aliases of this process at `databases` for the duration."""
    from django.contrib.contenttypes.models import ContentType
    from django.db import connections

    def disconnect() -> None:
        connections.close_all()
        ContentType.objects.clear_cache()  # Each database gives the models its own IDs.

    urls = {"default": databases.global_url, "regional": databases.regional_url}
    before = {alias: dict(connections.settings[alias]) for alias in urls}
    disconnect()
    try:
        for alias, url in urls.items():
            connections.settings[alias].update(django_database(url))
        yield
    finally:
        disconnect()
        for alias, settings in before.items():
            connections.settings[alias].update(settings)
