"""Both databases of a used node are dumped and loaded into a fresh server, with the commands of the manual."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import psycopg
import pytest

from anvil_durability.databases.postgres import EmbeddedPostgres, create_databases
from tests.integration.node.conftest import Node
from tests.support.bucket_logs import flush, let_logs_in, lines_of, log_into
from tests.support.first_app import TENANT, app_of, first_app
from tests.support.manual.blocks import shell_block
from tests.support.manual.machine import temporary_machine
from tests.support.metadata import rows
from tests.support.postgres import TEST_SETTINGS
from tests.support.programs.webhook_receiver import Receiver, webhook_receiver
from tests.support.s3_node import App, refusal
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.slow, pytest.mark.timeout(900)]

OBJECTS = 6
"""The bucket's quota."""
TRANSACTIONS = "DO $$ BEGIN FOR i IN 1..20000 LOOP PERFORM pg_current_xact_id(); COMMIT; END LOOP; END $$"
"""That the old server did besides: the new one is far behind it."""


def run(commands: str, environ: Mapping[str, str]) -> None:
    with temporary_machine() as machine:
        machine.environment |= environ
        machine.run(commands)


@pytest.fixture
def environs(tmp_path: Path) -> Iterator[tuple[dict[str, str], dict[str, str]]]:
    """Of the old node and of the new one: two servers with empty databases, the same secrets."""
    secrets = {"JWT_SECRET": os.urandom(24).hex(), "ANVIL_SECRET_ENCRYPTION_KEY": os.urandom(32).hex()}
    servers = [EmbeddedPostgres(tmp_path / name, settings=TEST_SETTINGS) for name in ("old-server", "new-server")]
    found = []
    tmp_path.chmod(0o755)
    try:
        for server in servers:
            server.start()
            create_databases(server.url("postgres"), ("anvil_global", "anvil_regional"))
            urls = {
                "GLOBAL_DATABASE_URL": server.url("anvil_global"),
                "REGIONAL_DATABASE_URL": server.url("anvil_regional"),
            }
            found.append({**urls, **secrets})
        yield found[0], found[1]
    finally:
        for server in servers:
            server.stop()


def use(node: Node, app: App, receiver: Receiver) -> None:
    """An almost full bucket that is logged, and whose webhook has been told of all that is in it."""
    s3 = app.s3()
    for bucket in ("full", "logs"):
        s3.create_bucket(Bucket=bucket)
    node.command("buckets_set_quota", "--bucket", "full", "--objects", str(OBJECTS))
    node.command("webhooks_create", "--tenant-name", TENANT, "--webhook-name", "hook", "--url", receiver.url)
    topic = {"TopicArn": f"arn:aws:sns:us-east-1:{TENANT}:hook", "Events": ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"]}
    s3.put_bucket_notification_configuration(Bucket="full", NotificationConfiguration={"TopicConfigurations": [topic]})
    let_logs_in(s3, "logs")
    log_into(app, "full", "logs")
    for number in range(OBJECTS - 1):
        s3.put_object(Bucket="full", Key=str(number), Body=b"12345")
    wait_until(lambda: len(receiver.told("full")) == OBJECTS - 1, "all events arrived")


def test_a_node_restored_from_dumps_keeps_its_data_and_continues_working(
    environs: tuple[dict[str, str], dict[str, str]], tmp_path: Path
) -> None:
    old_environ, new_environ = environs
    back_up, restore = shell_block("operate/back-up.md", "pg_dump"), shell_block("operate/back-up.md", "pg_restore")
    backup = {"BACKUP": str(tmp_path / "backup")}
    with webhook_receiver() as receiver:
        old = Node(tmp_path / "old", old_environ)
        try:
            old.wait_ready()
            issued = first_app(old)
            use(old, app_of(old, issued), receiver)
            with psycopg.connect(old_environ["REGIONAL_DATABASE_URL"], autocommit=True) as connection:
                connection.execute(TRANSACTIONS)
            app_of(old, issued).s3().put_object(Bucket="full", Key=str(OBJECTS - 1), Body=b"12345")
            wait_until(lambda: counted(old_environ) == (OBJECTS, 30), "the usage was counted")
            assert old.stop() == 0
        finally:
            old.kill()
        run(back_up, {**old_environ, **backup, "STORAGE_PATH": str(old.storage)})
        new_storage = tmp_path / "new"
        run(restore, {**new_environ, **backup, "STORAGE_PATH": str(new_storage)})

        new = Node(new_storage, new_environ)
        try:
            new.wait_ready()
            status = new.command("cluster_status", check=False)
            assert status.returncode == 1 and "started from a copy" in status.stdout + status.stderr
            new.command("webhooks_resume", "hook", "--tenant-name", TENANT)
            go_on(app_of(new, issued), receiver, new_environ)
            assert "was restored from another server's dump" in new.log.read_text()
        finally:
            new.kill()


def go_on(app: App, receiver: Receiver, environ: Mapping[str, str]) -> None:
    s3 = app.s3()
    assert refusal(s3.put_object, Bucket="full", Key="more", Body=b"1") == (403, "QuotaExceeded")
    for number in range(3):
        s3.delete_object(Bucket="full", Key=str(number))
    for name in ("a", "b", "c"):
        s3.put_object(Bucket="full", Key=name, Body=b"123")
    assert refusal(s3.put_object, Bucket="full", Key="more", Body=b"1") == (403, "QuotaExceeded")
    wait_until(lambda: counted(environ) == (OBJECTS, 24), "the usage is counted")
    changes = [("ObjectRemoved:Delete", str(number)) for number in range(3)]
    changes += [("ObjectCreated:Put", name) for name in ("a", "b", "c")]
    wait_until(lambda: receiver.told("full")[-6:] == changes, "the webhook is told of what happened since")
    assert len(receiver.told("full")) == OBJECTS + len(changes)
    assert logged(app, s3) >= {("REST.PUT.OBJECT", str(number)) for number in range(OBJECTS)} | {
        ("REST.DELETE.OBJECT", "0")
    }


def counted(environ: Mapping[str, str]) -> tuple[Any, ...]:
    """Objects and bytes of the bucket with most of them."""
    found = rows(environ["REGIONAL_DATABASE_URL"], "SELECT versions, bytes FROM bucket_usage ORDER BY bytes DESC")
    return found[0] if found else ()


def logged(app: App, s3: Any) -> set[tuple[str, str]]:
    """Operation and key of all lines, those from before the backup too."""
    flush(app, "full")
    keys = [entry["Key"] for entry in s3.list_objects_v2(Bucket="logs")["Contents"]]
    return {(line[6], line[7]) for key in keys for line in lines_of(s3, "logs", key)}
