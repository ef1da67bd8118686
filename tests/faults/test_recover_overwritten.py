"""`anvil recover` gives back the objects of its snapshot, whatever clients did to them afterwards."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.faults.test_metadata_snapshots import Site
from tests.support import postgres, snapshots
from tests.support.crashes.crash_load import content
from tests.support.first_app import app_of, first_app
from tests.support.metadata import rows
from tests.support.postgres import Databases
from tests.support.waiting import wait_until

pytestmark = pytest.mark.timeout(900)

HELD = "SELECT FROM task WHERE kind = 'DeleteObject' AND last_error LIKE 'a metadata snapshot%'"


def test_overwritten_and_deleted_objects_are_recovered(tmp_path: Path, databases: Databases) -> None:
    site, url = Site(tmp_path, snapshots.snapshot_options(), {}), databases.regional_url
    bodies = {path: content(path, 1_100_000) for path in ("/data/overwritten", "/data/deleted", "/gone/with-bucket")}
    with site.running(databases) as node:
        issued = first_app(node)
        app = app_of(node, issued)
        for path, body in {"/data": b"", "/gone": b"", **bodies}.items():
            assert app.raw("PUT", path, body=body).status == 200
        snapshots.wait_for_snapshot(databases)
        snapshots.block_snapshots(databases)
        assert app.raw("PUT", "/data/overwritten", body=b"new").status == 200
        for path in ("/data/deleted", "/gone/with-bucket", "/gone"):
            assert app.raw("DELETE", path).status == 204
        wait_until(lambda: len(rows(url, HELD)) == len(bodies), "the deletions wait")

    with postgres.test_cluster().databases() as empty:
        snapshots.recover(site.environ(empty), status=0)
        with site.running(empty) as node:
            app = app_of(node, issued)
            assert {path: app.raw("GET", path).body for path in bodies} == bodies
            for path in bodies:
                app.raw("DELETE", path)
            wait_until(lambda: not snapshots.object_files(site.stores), "newer snapshots end the holds")
