"""Iceberg tables survive commits with an unknown outcome, and return from backups and metadata snapshots."""

from __future__ import annotations

from pathlib import Path

import psycopg
import pytest

from tests.faults.test_metadata_snapshots import Site
from tests.support import postgres, snapshots
from tests.support.first_app import app_of, first_app
from tests.support.iceberg import ORDERS, Catalog, append, path_of
from tests.support.postgres import Databases

pytestmark = pytest.mark.timeout(900)

END_SESSION = """
    CREATE FUNCTION end_session() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN PERFORM pg_terminate_backend(pg_backend_pid()); PERFORM pg_sleep(60); RETURN NULL; END';
    CREATE CONSTRAINT TRIGGER end_session AFTER UPDATE ON iceberg_table INITIALLY DEFERRED
        FOR EACH ROW EXECUTE FUNCTION end_session()
    """
"""Makes PostgreSQL end the session while it processes the COMMIT of a table."""


def test_a_lost_connection_during_the_commit_is_an_unknown_outcome(tmp_path: Path, databases: Databases) -> None:
    site = Site(tmp_path, snapshots.snapshot_options(), {})
    with site.running(databases) as node, psycopg.connect(databases.regional_url, autocommit=True) as database:
        catalog = Catalog(app_of(node, first_app(node)), "lake")
        catalog.app.raw("PUT", "/lake")
        table = catalog.create()
        commit = append(table)
        database.execute(END_SESSION)
        assert catalog.error("POST", ORDERS, commit).startswith("500 CommitStateUnknownException")
        assert catalog.call("GET", ORDERS)["metadata"] == table["metadata"]
        assert b"/metadata/00001-" in catalog.app.raw("GET", "/lake").body, "the row might have referred to this file"
        database.execute("DROP FUNCTION end_session CASCADE")
        assert len(catalog.call("POST", ORDERS, commit)["metadata"]["snapshots"]) == 1


@pytest.mark.long
def test_restores_and_recovery_bring_a_table_back(tmp_path: Path, databases: Databases) -> None:
    site, backups = Site(tmp_path, snapshots.snapshot_options(), {}), str(tmp_path / "backups")
    with site.running(databases) as node:
        issued = first_app(node)
        catalog = Catalog(app_of(node, issued), "lake")
        catalog.app.raw("PUT", "/lake")
        saved = catalog.call("POST", ORDERS, append(catalog.create()))
        location = saved["metadata-location"]
        node.command("backup_create", backups)
        catalog.call("DELETE", ORDERS)
        catalog.app.raw("DELETE", path_of(location))
        restore = node.command("backup_restore", backups, "--bucket", "lake", check=False)
        assert restore.returncode == 1 and f"register its file {location}" in restore.stderr
        catalog.call("POST", "namespaces/sales/register", {"name": "orders", "metadata-location": location})
        latest = catalog.call("POST", ORDERS, append(saved))
        snapshots.wait_for_snapshot(databases)
        snapshots.block_snapshots(databases)
    with postgres.test_cluster().databases() as empty:
        snapshots.recover(site.environ(empty), status=0)
        with site.running(empty) as node:
            assert Catalog(app_of(node, issued), "lake").call("GET", ORDERS)["metadata"] == latest["metadata"]
    with postgres.test_cluster().databases() as empty, Site(tmp_path / "new", site.options, {}).running(empty) as node:
        node.command("backup_restore", backups)
        catalog = Catalog(app_of(node, issued), "lake")
        assert catalog.call("GET", ORDERS)["metadata"] == saved["metadata"]
        catalog.call("POST", ORDERS, append(saved))
        catalog.create("another")
