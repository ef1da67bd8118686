"""Single machines on loopback ports that form a first region, and further ones by tokens."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import psycopg

from anvil_durability.databases.postgres import GLOBAL_DATABASE, running_socket_dir, socket_url
from anvil_durability.storage_layout import StorageLayout
from tests.support.cluster.enrollment import app_at
from tests.support.cluster.loopback_machine import Machine
from tests.support.node_process import read_credentials
from tests.support.programs.local_cluster import PORTS_APART, free_port_block
from tests.support.s3_node import App


class Site(Machine):
    def anvil(self, *arguments: str) -> str:
        """Run a command that must succeed, and return its output."""
        done = self.run(*arguments)
        assert done.returncode == 0, f"{arguments}: {done.stdout}{done.stderr}"
        return done.stdout.strip()

    def document(self, *arguments: str) -> Any:
        return json.loads(self.anvil(*arguments, "--format", "json"))

    def refusal(self, *arguments: str) -> str:
        """Run a command that must fail with a message, and return that."""
        done = self.run(*arguments)
        assert done.returncode in (1, 2) and "Traceback" not in done.stderr, f"{arguments}: {done.stdout}{done.stderr}"
        return done.stderr

    def serve(self, *arguments: str) -> None:
        self.start(*arguments or ["serve"], *self.flags)
        self.wait_until_ready()

    def add_region(self, home: Site, name: str, *flags: str) -> None:
        self.serve("cluster", "init", home.anvil("cluster", "token", "--region", name, *flags))

    @property
    def credentials(self) -> dict[str, str]:
        return read_credentials(self.stores[0] / "credentials.env")

    def app(self, credentials: dict[str, str]) -> App:
        return app_at(self.port, credentials)


@contextmanager
def sites(directory: Path, count: int, drives: int = 1) -> Iterator[list[Site]]:
    port = free_port_block(count)
    found = [Site(directory / f"m{number}", port + number * PORTS_APART, drives) for number in range(count)]
    try:
        yield found
    finally:
        for site in reversed(found):
            site.stop()


def connect(layout: StorageLayout, database: str) -> psycopg.Connection[Any]:
    socket_dir = running_socket_dir(layout.postgres)
    assert socket_dir is not None
    return psycopg.connect(socket_url(socket_dir, database), autocommit=True)


def query(layout: StorageLayout, database: str, statement: str, *values: str) -> list[Any]:
    with connect(layout, database) as connection:
        return connection.execute(statement, values or None).fetchall()


def backdate_reports(layout: StorageLayout, region: str) -> None:
    """Make the global database, which runs in `layout`, say that the region has been silent for an hour."""
    rows = "region_id = (SELECT id FROM control_region WHERE name = %s)"
    for table, column in (("control_store", "last_seen_at"), ("control_node", "started_at")):
        statement = f"UPDATE {table} SET {column} = now() - interval '1 hour' WHERE {rows} RETURNING id"
        query(layout, GLOBAL_DATABASE, statement, region)
