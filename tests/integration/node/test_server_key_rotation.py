"""A real node replaces its server key, and passes the usage threshold, without losing access to anything."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import psycopg
import pytest

from anvil_durability.databases.postgres import REGIONAL_DATABASE, running_socket_dir, socket_url
from anvil_durability.server_keys.usage_limit import SWITCH_USES
from dataplane.crypto.keys import WRAPPED_KEY_BYTES
from dataplane.metadata.database.tables import JOURNAL_SEQUENCE
from tests.integration.node.conftest import Node, StartNode
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

CUSTOMER = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
MODES = {"s3": {}, "customer": CUSTOMER, "kms": {"ServerSideEncryption": "aws:kms"}}
BODIES = (b"small", b"large" * 30_000)
NEW_KEY = {"ANVIL_SECRET_ENCRYPTION_KEY": bytes(range(7, 231, 7)).hex(), "ANVIL_SECRET_ENCRYPTION_KEY_ID": "2027"}


def start(start_node: StartNode, name: str = "a", **environ: str) -> Node:
    node = start_node(name, {"WORKERS": "1", **environ})
    node.wait_ready()
    return node


def restart(node: Node, start_node: StartNode, **environ: str) -> Node:
    assert node.stop() == 0
    return start(start_node, **environ)


def generated_key(node: Node) -> str:
    return (node.storage / "secrets" / "secret_encryption_key").read_text().strip()


def query(node: Node, statement: str) -> list[Any]:
    socket_dir = running_socket_dir(node.storage / "postgres")
    assert socket_dir is not None
    with psycopg.connect(socket_url(socket_dir, REGIONAL_DATABASE)) as connection:
        return [value for (value,) in connection.execute(statement)]


def wait_for_log(node: Node, text: str, times: int = 1) -> None:
    wait_until(lambda: node.log.read_text().count(text) >= times, f"the log says {text!r}", 120)


def status(node: Node) -> dict[str, Any]:
    done = node.command("admin", "server-key", "status", "--format", "json", check=False)
    assert done.stdout, done.stderr
    fields: dict[str, Any] = json.loads(done.stdout)
    assert done.returncode == (0 if fields["state"] in ("idle", "complete") else 1)
    return fields


def fill(s3: Any) -> None:
    s3.create_bucket(Bucket="files")
    for mode, parameters in MODES.items():
        for body in BODIES:
            s3.put_object(Bucket="files", Key=f"{mode}/{len(body)}", Body=body, **parameters)


def assert_readable(s3: Any) -> None:
    for mode in MODES:
        for body in BODIES:
            found = s3.get_object(Bucket="files", Key=f"{mode}/{len(body)}", **(CUSTOMER if mode == "customer" else {}))
            assert found["Body"].read() == body


def test_objects_and_uploads_do_not_need_the_old_key_after_rewrapping(start_node: StartNode) -> None:
    node = start(start_node)
    fill(s3 := node.s3())
    target = {"Bucket": "files", "Key": "upload", **CUSTOMER}
    upload = {**target, "UploadId": s3.create_multipart_upload(**target)["UploadId"]}
    parts = [{"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=b"part")["ETag"]}]
    journal = query(node, "SELECT max(id) FROM journal")

    node = restart(node, start_node, **NEW_KEY, ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS=f"primary:{generated_key(node)}")
    wait_for_log(node, "A rewrapping pass has ended")
    assert status(node).items() >= {"state": "waiting-to-verify", "current_key": "2027", "unreadable": 0}.items()
    assert query(node, "SELECT max(id) FROM journal") == journal

    node = restart(node, start_node, **NEW_KEY)
    assert_readable(s3 := node.s3())
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    assert s3.get_object(**target)["Body"].read() == b"part"


def test_a_restored_bucket_is_rewrapped_and_snapshots_release_the_old_key(
    start_node: StartNode, tmp_path: Path
) -> None:
    node = start(start_node)
    fill(node.s3())
    node.command("backup", "create", str(tmp_path / "backups"))
    new = {**NEW_KEY, "METADATA_SNAPSHOT_INTERVAL_SECONDS": "1", "METADATA_SNAPSHOT_TIME_PERCENT": "50"}
    both = {**new, "ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS": f"primary:{generated_key(node)}"}
    node = restart(node, start_node, **both)
    wait_for_log(node, "A rewrapping pass has ended")
    node.change_regional_rows("UPDATE lease SET cursor['not_before'] = '0' WHERE name = 'server-key-rewrap'")
    node = restart(node, start_node, **both)
    wait_for_log(node, "Rewrapping is complete")
    assert status(node)["state"] == "complete"
    wait_until(lambda: status(node)["snapshot_keys"] == ["2027", "primary"], "a snapshot needs both keys", 120)

    s3 = node.s3()
    for each in s3.list_objects_v2(Bucket="files")["Contents"]:
        s3.delete_object(Bucket="files", Key=each["Key"])
    node.command("backup", "restore", str(tmp_path / "backups"), "--bucket", "files")
    assert status(node)["state"] != "complete"
    wait_for_log(node, "A rewrapping pass has ended", times=2)
    node = restart(node, start_node, **new)
    assert_readable(s3 := node.s3())

    def are_snapshots_replaced() -> bool:
        s3.put_object(Bucket="files", Key="change", Body=b"")
        return bool(status(node)["snapshot_keys"] == ["2027"])

    wait_until(are_snapshots_replaced, "no snapshot needs the old key", 120)


def test_the_saved_key_restores_a_backup_made_after_the_switch(start_node: StartNode, tmp_path: Path) -> None:
    node = start(start_node)
    saved_key = generated_key(node)
    node.change_regional_rows(f"SELECT setval('{JOURNAL_SEQUENCE}', {SWITCH_USES})")
    node = restart(node, start_node)
    s3 = node.s3()
    s3.create_bucket(Bucket="load")

    def has_switched() -> bool:
        for _ in range(100):
            s3.put_object(Bucket="load", Key="object", Body=b"data")
        return query(node, "SELECT length(wrapped_key) FROM object_version") != [WRAPPED_KEY_BYTES]

    wait_until(has_switched, "the worker writes the salted format", 120)
    fill(s3)
    node.command("backup", "create", str(tmp_path / "backups"))
    assert node.stop() == 0

    other = start(start_node, "b", ANVIL_SECRET_ENCRYPTION_KEY=saved_key)
    other.command("backup", "restore", str(tmp_path / "backups"))
    (other.storage / "credentials.env").write_bytes((node.storage / "credentials.env").read_bytes())
    assert_readable(other.s3())


def test_the_status_backups_and_restores_report_a_key_that_was_removed_too_early(
    start_node: StartNode, tmp_path: Path
) -> None:
    node, place = start(start_node), str(tmp_path / "backups")
    fill(s3 := node.s3())
    s3.create_bucket(Bucket="other")
    assert node.stop() == 0
    node = start_node("a", {"WORKERS": "1", **NEW_KEY}, ("--accept-data-loss",))
    node.wait_ready()
    wait_for_log(node, "Some values cannot be rewrapped")
    assert status(node)["state"] == "blocked"
    backup = node.command("backup", "create", place, check=False)
    assert (backup.returncode, "needs the server key 'primary'" in backup.stderr) == (1, True)
    restore = node.command("backup", "restore", place, "--bucket", "files", "--into", "other", check=False)
    assert (restore.returncode, restore.stderr.count("its server key is missing")) == (1, len(MODES) * len(BODIES))
