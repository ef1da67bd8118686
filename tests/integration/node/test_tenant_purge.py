"""The purge of a tenant on a single node with the default options. `test_tenants_in_regions.py` has two regions."""

from __future__ import annotations

import json
import shutil
from datetime import UTC, datetime, timedelta
from pathlib import Path

import psycopg
import pytest
from botocore.exceptions import ClientError

from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE, running_socket_dir, socket_url
from tests.integration.node.conftest import Node, StartNode
from tests.support.postgres import Databases
from tests.support.s3_node import App
from tests.support.snapshots import recover, snapshot_options, wait_for_snapshot
from tests.support.waiting import wait_until

BEGIN_DELETING = """
    UPDATE control_bucket SET state = 'deleting';
    INSERT INTO control_tenantpurge (id, tenant_id, phase, actor, reason, request_id, accounts, reports)
    SELECT gen_random_uuid(), id, 'deleting', 'user:ann', '', '', '{}', '{}' FROM control_tenant
    """


def test_the_node_purges_the_tenant_of_its_first_key(module_node: Node) -> None:
    s3 = module_node.s3()
    s3.create_bucket(Bucket="leaving")
    s3.put_object(Bucket="leaving", Key="key", Body=b"content")
    upload_id = s3.create_multipart_upload(Bucket="leaving", Key="unfinished")["UploadId"]
    s3.upload_part(Bucket="leaving", Key="unfinished", UploadId=upload_id, PartNumber=1, Body=b"part")
    module_node.command("tenants_disable", "--name", "default")
    result = module_node.command("tenants_delete", "--name", "default", "--purge", "--yes", "--format", "json")

    shown = json.loads(result.stdout)
    [counts] = shown["deleted"]["regions"].values()
    assert counts.items() >= {("buckets", 1), ("versions", 1), ("bytes", 11), ("unfinished_uploads", 1)}
    until = {each["place"]: each["until"] for each in shown["traces"]}
    left = datetime.fromisoformat(until["snapshots"]) - datetime.now(UTC)
    assert timedelta(minutes=30) < left < timedelta(hours=6)
    assert until["snapshots"] < until["drives"] < until["packs"] < until["journal"]
    with pytest.raises(ClientError, match="InvalidAccessKeyId"):
        s3.list_objects_v2(Bucket="leaving")


@pytest.mark.long
def test_a_restore_and_a_recovery_stop_the_purge(start_node: StartNode, tmp_path: Path) -> None:
    """A legal hold keeps the original's purge in the phase that the backup and the snapshot are to have."""
    stores, place = [tmp_path / f"d{number}" for number in range(1, 5)], str(tmp_path / "backups")
    shared = snapshot_options()
    options = shared | {"STORAGE_PATH": ",".join(map(str, stores)), "EMBEDDED_DATABASE_MIRRORS": "off"}
    original = start_node("d1", options)
    original.wait_ready()
    keys = [original.credentials[name] for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")]
    held = {"Bucket": "records", "Key": "held"}
    original.s3().create_bucket(Bucket="records", ObjectLockEnabledForBucket=True)
    original.s3().put_object(**held, Body=b"content", ObjectLockLegalHoldStatus="ON")
    original.command("tenants_disable", "--name", "default")
    sockets = running_socket_dir(stores[0] / "postgres")
    assert sockets is not None
    databases = Databases(socket_url(sockets, GLOBAL_DATABASE), socket_url(sockets, REGIONAL_DATABASE))
    with psycopg.connect(databases.global_url) as connection:
        connection.execute(BEGIN_DELETING)
    confirm = ("tenants_delete", "--name", "default", "--purge", "--yes")
    assert "anvil admin tenants enable --name default" in original.command(*confirm, check=False).stderr
    original.command("backup_create", place)
    wait_for_snapshot(databases)
    original.stop()

    stopped = "The purge of the tenant 'default' has been stopped"
    restored = start_node("restored", shared)
    restored.wait_ready()
    assert stopped in restored.command("backup_restore", place).stderr
    shutil.rmtree(stores[0])
    stores[0].mkdir()
    assert stopped in recover(original.environ, status=0)[1]
    recovered = start_node("d1", options, from_nothing=True)
    recovered.wait_ready()

    for node in (restored, recovered):
        assert "Nothing was deleted" in node.command(*confirm, check=False).stderr
        node.command("tenants_enable", "--name", "default")
        app = App(node.description["api_url"], "us-east-1", *keys)
        wait_until(lambda app=app: app.raw("GET", "/records/held").body == b"content", "the tenant is served")
        app.s3().put_object_legal_hold(**held, LegalHold={"Status": "OFF"})
        node.command("tenants_disable", "--name", "default")
        assert "has been purged" in node.command(*confirm).stdout
