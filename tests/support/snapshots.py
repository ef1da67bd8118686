"""Helpers for tests of metadata snapshots and `anvil recover`, which run real nodes on a PostgreSQL of their own."""

from __future__ import annotations

import json
import secrets
import subprocess
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import psycopg
from prometheus_client.parser import text_string_to_metric_families

from anvil_durability.snapshots.catalog import LEASE_NAME, SnapshotCatalog
from dataplane.shards.snapshot_ids import LEAF, MARKER
from tests.integration.node.conftest import Node
from tests.support.metadata import rows
from tests.support.node_process import PRESENT, node_environment
from tests.support.postgres import Databases
from tests.support.waiting import wait_until

POLL_SECONDS = 0.1
_KEEP_EXPIRY = """
    CREATE OR REPLACE FUNCTION skip_update() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
    CREATE OR REPLACE TRIGGER keep_expiry BEFORE UPDATE ON lease FOR EACH ROW
        WHEN (OLD.holder = 'test' AND NEW.holder = 'test' AND NEW.expires < OLD.expires AND NEW.expires > now())
        EXECUTE FUNCTION skip_update()
    """
"""Keeps nodes from shortening the test's lease, which stands for one that is renewed."""


def snapshot_options() -> dict[str, str]:
    """Return new secrets, and options under which every change leads to a snapshot within seconds."""
    return {
        "JWT_SECRET": secrets.token_urlsafe(24),
        "ANVIL_SECRET_ENCRYPTION_KEY": secrets.token_hex(32),
        "METADATA_SNAPSHOT_INTERVAL_SECONDS": "1",
        "METADATA_SNAPSHOT_TIME_PERCENT": "100",
        "DELETE_GRACE_SECONDS": "0",
        "WORKERS": "1",
    }


def database_options(databases: Databases) -> dict[str, str]:
    return {"GLOBAL_DATABASE_URL": databases.global_url, "REGIONAL_DATABASE_URL": databases.regional_url}


def read_catalog(databases: Databases) -> SnapshotCatalog:
    found = rows(databases.regional_url, "SELECT cursor FROM lease WHERE name = %s", [LEASE_NAME])
    return SnapshotCatalog.from_cursor(found[0][0] if found else None)


def wait_for_snapshot(databases: Databases) -> SnapshotCatalog:
    """Wait for a snapshot that starts after this call. Something must have changed, or change soon."""
    [(now,)] = rows(databases.regional_url, "SELECT extract(epoch FROM clock_timestamp())::float8")
    with psycopg.connect(databases.global_url) as connection:  # A change, in case the last one was saved already.
        connection.execute("UPDATE control_region SET name = name")
        connection.execute("SELECT pg_stat_force_next_flush()")

    def made() -> SnapshotCatalog | None:
        catalog = read_catalog(databases)
        return catalog if (catalog.started_at or 0) > now and not catalog.discarded else None

    catalog: SnapshotCatalog = wait_until(made, "a new snapshot is complete", pause_seconds=POLL_SECONDS)
    return catalog


def block_snapshots(databases: Databases) -> None:
    """Take the lease for an hour, as a node would whose snapshot hangs."""
    take = """
        UPDATE lease SET holder = 'test', token = token + 1, expires = now() + interval '1 hour'
        WHERE name = %s AND expires <= now() RETURNING name
        """
    with psycopg.connect(databases.regional_url) as connection:
        connection.execute(_KEEP_EXPIRY)
    wait_until(lambda: rows(databases.regional_url, take, [LEASE_NAME]), "the lease is free")


def snapshot_age(node: Node) -> float:
    families = text_string_to_metric_families(node.get("/metrics")[1].decode())
    name = "anvil_metadata_snapshot_age_seconds"
    [value] = [sample.value for family in families if family.name == name for sample in family.samples]
    return value


def snapshot_files(stores: Iterable[Path], prefix: str = MARKER) -> list[Path]:
    return sorted(file for store in stores for file in store.glob(f"shards/{LEAF}/{prefix}*"))


def object_files(stores: Iterable[Path]) -> set[Path]:
    return {file for store in stores for file in store.glob("shards/*/*/*") if not file.name.startswith(MARKER)}


def flip_byte(file: Path, offset: int = 100) -> None:
    data = bytearray(file.read_bytes())
    data[offset] ^= 0xFF
    file.write_bytes(data)


def start_recover(environ: Mapping[str, str], *flags: str) -> subprocess.Popen[str]:
    return subprocess.Popen(
        PRESENT.command("recover", "--format", "json", *flags),
        env={**node_environment(), **environ},
        cwd="/",
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )


def recover(environ: Mapping[str, str], *flags: str, status: int) -> tuple[Any, str]:
    """Run `anvil recover` and check its exit status. Return its JSON output, if any, and its messages."""
    with start_recover(environ, *flags) as process:
        output, messages = process.communicate(timeout=400)
    assert process.returncode == status, messages + output
    assert "Traceback" not in messages, messages
    return json.loads(output) if output else None, messages


def refused_start(node: Node) -> str:
    """Wait for a node that must not start, and return its message."""
    try:
        assert node.process.wait(120) == 1
    finally:
        node.kill()
    return node.log_text().splitlines()[-1]
