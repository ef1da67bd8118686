"""`anvil smoke` as an operator runs it after a deployment."""

from __future__ import annotations

import json
import signal
import socket
import subprocess
import tarfile
from pathlib import Path
from typing import Any

import psycopg
import pytest

from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE, running_socket_dir, socket_url
from tests.integration.node.conftest import Node, StartNode
from tests.support.waiting import wait_until

pytestmark = pytest.mark.slow


def names(node: Node) -> list[str]:
    """Return the names of the tenants. A command would take so long that the checks could end meanwhile."""
    socket_dir = running_socket_dir(node.storage / "postgres")
    assert socket_dir is not None
    with psycopg.connect(socket_url(socket_dir, GLOBAL_DATABASE)) as connection:
        return [name for (name,) in connection.execute("SELECT name FROM control_tenant")]


def run(node: Node, *arguments: str) -> tuple[int, dict[int, Any]]:
    done = node.command("smoke", "--format", "json", *arguments, check=False)
    return done.returncode, {row["number"]: row for row in json.loads(done.stdout)}


@pytest.mark.long
def test_smoke_runs_every_check_and_cleans_up(start_node: StartNode) -> None:
    node = start_node("data")
    node.wait_ready()
    code, found = run(node)
    assert {number: row for number, row in found.items() if row["state"] == "fail"} == {}
    assert (code, len(found)) == (0, 15)
    assert [row["check"] for row in found.values() if row["state"] != "pass"] == ["backup"]
    assert all(row["reason"] and row["seconds"] >= 0 for row in found.values())
    assert names(node) == ["default"]
    assert node.s3().list_buckets()["Buckets"] == []

    running = subprocess.Popen(node.software.command("smoke"), env=node.environ, cwd="/", stdout=subprocess.DEVNULL)
    wait_until(lambda: len(names(node)) > 1, "the checks have begun")
    running.send_signal(signal.SIGTERM)
    assert running.wait(120) == 130
    assert names(node) == ["default"]

    with socket.socket() as silent:
        silent.bind(("127.0.0.1", 0))  # nobody listens
        code, found = run(node, "--url", f"http://127.0.0.1:{silent.getsockname()[1]}")
    assert code == 1
    assert names(node) == ["default"]
    assert "refused" in found[1]["reason"]


def fail_a_task(node: Node, name: str) -> None:
    """Leave a dead task and a log line whose reasons quote the name."""
    reason = f"NoSuchKey: {name}"
    socket_dir = running_socket_dir(node.storage / "postgres")
    assert socket_dir is not None
    with psycopg.connect(socket_url(socket_dir, REGIONAL_DATABASE), autocommit=True) as connection:
        connection.execute(
            "INSERT INTO task (kind, key, payload, priority, dead, last_error) VALUES ('Planted', %s, %s, 0, true, %s)",
            (name, json.dumps({"key": name}), reason),
        )
    with node.log.open("a") as log:
        print(json.dumps({"timestamp": "", "level": "error", "message": name, "reason": reason}), file=log)


def test_a_debug_bundle_has_neither_secrets_nor_names_of_objects(start_node: StartNode, tmp_path: Path) -> None:
    node = start_node("data", {"ACCESS_LOG": "true"})
    node.wait_ready()
    node.s3().create_bucket(Bucket="photos")
    node.s3().put_object(Bucket="photos", Key='Ann "and" Bob.jpg', Body=b"")
    fail_a_task(node, 'photos/Ann "and" Bob.jpg')
    bundle = tmp_path / "bundle.tar.gz"
    node.command("debug_bundle", str(bundle), "--log", str(node.log))
    with tarfile.open(bundle) as opened:
        found = {member.name: opened.extractfile(member).read().decode() for member in opened}  # type: ignore[union-attr]
    assert json.loads(found["health.json"])
    assert "anvil_build_info" in found["metrics.txt"]
    assert json.loads(found["regional-database.json"])["tables"]
    errors = [task["error"] for task in json.loads(found["regional-database.json"])["tasks"]]
    assert "NoSuchKey: [removed]" in errors
    assert "PutObject" in found["log.txt"]
    assert "Bob" not in "".join(found.values())
    secrets = [node.credentials[name] for name in ("AWS_SECRET_ACCESS_KEY", "ANVIL_ADMIN_PASSWORD")]
    secrets += [file.read_text().strip() for file in (node.storage / "secrets").iterdir()]
    assert [secret for secret in secrets for text in found.values() if secret in text] == []
