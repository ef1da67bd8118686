"""Iceberg tables survive commits with an unknown outcome, and return from backups and metadata snapshots."""

from __future__ import annotations

from pathlib import Path

import psycopg
import pytest

from tests.faults.test_metadata_snapshots import Site
from tests.support import postgres, snapshots
from tests.support.crashes.crash_load import content
from tests.support.first_app import app_of, first_app
from tests.support.iceberg import ORDERS, Catalog, append, path_of
from tests.support.metadata import rows
from tests.support.packs import PACK_AT_ONCE, wait_until_packed
from tests.support.postgres import Databases
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

END_SESSION = """
    CREATE FUNCTION end_session() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN PERFORM pg_terminate_backend(pg_backend_pid()); PERFORM pg_sleep(60); RETURN NULL; END';
    CREATE CONSTRAINT TRIGGER end_session AFTER UPDATE ON iceberg_table INITIALLY DEFERRED
        FOR EACH ROW EXECUTE FUNCTION end_session()
    """
"""Makes PostgreSQL end the session while it processes the COMMIT of a table."""
NOT_YET_HELD = """
    SELECT FROM task WHERE kind = 'DeleteObject' AND (last_error IS NULL OR due <= now() - interval '1 s')
    UNION ALL SELECT FROM pack
    """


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


def test_files_that_a_warehouse_loses_after_a_snapshot_are_recovered(tmp_path: Path, databases: Databases) -> None:
    site, url = Site(tmp_path, snapshots.snapshot_options() | PACK_AT_ONCE, {}), databases.regional_url
    large, part = content("large", 1_100_000), content("part", 3000)
    files = {"packed": content("packed", 5000), "deleted": large, "replaced": large, "batch": large, "shared": large}
    with site.running(databases) as node:
        issued = first_app(node)
        catalog, s3 = Catalog(app_of(node, issued), "lake"), app_of(node, issued).s3()
        for bucket in ("lake", "plain"):
            s3.create_bucket(Bucket=bucket)
        s3.put_object(Bucket="plain", Key="deleted", Body=large)
        saved = catalog.call("POST", ORDERS, append(catalog.create()))
        for key, body in files.items():
            s3.put_object(Bucket="lake", Key=key, Body=body)
        for key in ("parts-deleted", "parts-replaced"):
            upload = {"Bucket": "lake", "Key": key}
            upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
            parts = [{"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=part)["ETag"]}]
            s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
            files[key] = part
        wait_until_packed(url)
        snapshots.wait_for_snapshot(databases)
        snapshots.block_snapshots(databases)

        s3.copy_object(Bucket="plain", Key="copy", CopySource="lake/shared")
        for key in ("replaced", "parts-replaced"):
            s3.put_object(Bucket="lake", Key=key, Body=b"new")
        for key in ("deleted", "shared", "parts-deleted"):
            s3.delete_object(Bucket="lake", Key=key)
        rest = [{"Key": entry["Key"]} for entry in s3.list_objects_v2(Bucket="lake")["Contents"]]
        s3.delete_objects(Bucket="lake", Delete={"Objects": rest})
        wait_until(lambda: not rows(url, NOT_YET_HELD), "the deletions in the warehouse wait")
        for key in ("deleted", "copy"):
            s3.delete_object(Bucket="plain", Key=key)
        wait_until(lambda: not rows(url, NOT_YET_HELD), "the other deletions wait")
    with postgres.test_cluster().databases() as empty:
        snapshots.recover(site.environ(empty), status=0)
        with site.running(empty) as node:
            app = app_of(node, issued)
            assert Catalog(app, "lake").call("GET", ORDERS)["metadata"] == saved["metadata"]
            assert {key: app.raw("GET", f"/lake/{key}").body for key in files} == files
            assert app.raw("GET", "/plain/deleted").body == large
            before = snapshots.object_files(tmp_path.iterdir())
            app.raw("DELETE", "/lake/deleted")
            wait_until(lambda: before - snapshots.object_files(tmp_path.iterdir()), "newer snapshots end the hold")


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
