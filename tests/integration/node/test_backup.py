"""Backups as an operator makes them: under load, verified, interrupted, and restored into another cluster."""

from __future__ import annotations

import hashlib
import json
import os
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from io import StringIO
from pathlib import Path
from typing import Any, NamedTuple
from unittest.mock import patch

import psycopg
import pytest
from botocore.exceptions import ClientError
from django.core.management import call_command

from anvil_durability.databases.postgres import (
    GLOBAL_DATABASE,
    EmbeddedPostgres,
    create_databases,
    running_socket_dir,
    socket_url,
)
from tests.integration.node.conftest import Node, StartNode
from tests.support.backup_places import flip
from tests.support.console_person import ConsolePerson
from tests.support.first_app import app_of, first_app
from tests.support.postgres import TEST_SETTINGS
from tests.support.programs.webhook_receiver import webhook_receiver
from tests.support.text_search import keys, make_index, wait_for_index
from tests.support.waiting import wait_until

pytestmark = pytest.mark.slow

KEY = hashlib.sha256(b"the server key").hexdigest()
OLD = 40
"""Objects that are there before, and deleted during the backup."""
UNFINISH = "UPDATE lease SET cursor = cursor - 'done' WHERE name = 'restore'"


class Done(NamedTuple):
    """An operation that was acknowledged."""

    began: float
    ended: float
    is_seen: Callable[[Any], bool]
    """Whether a store has its effect."""


def body_of(key: str) -> bytes:
    """Every other one is in shards, the rest in rows."""
    seed = hashlib.sha256(key.encode()).digest()
    return seed * (8192 if seed[0] % 2 else 4)


class Load:
    """Clients that write under conditions, delete and create buckets until the end of the block."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._stop = threading.Event()
        self.done: list[Done] = []
        self._threads = [threading.Thread(target=work) for work in (self._write, self._write_more, self._delete)]

    def __enter__(self) -> Load:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        for thread in self._threads:
            thread.join()

    def _time(self, call: Callable[[], object], is_seen: Callable[[Any], bool]) -> None:
        began = time.monotonic()
        call()
        self.done.append(Done(began, time.monotonic(), is_seen))

    def _write(self, start: str = "a") -> None:
        s3, number = self._node.s3(), 0
        while not self._stop.is_set():
            key = f"{start}/{number}"
            self._time(
                lambda key=key: s3.put_object(Bucket="first", Key=key, Body=body_of(key), IfNoneMatch="*"),
                lambda other, key=key: has(other, "first", key),
            )
            number += 1

    def _write_more(self) -> None:
        """Buckets are rows of the other database."""
        s3, number = self._node.s3(), 0
        while not self._stop.is_set():
            name = f"made-{number}"
            self._time(lambda name=name: s3.create_bucket(Bucket=name), lambda other, name=name: has(other, name))
            number += 1

    def _delete(self) -> None:
        s3 = self._node.s3()
        for number in range(OLD):
            key = f"old/{number}"
            self._time(
                lambda key=key: s3.delete_object(Bucket="first", Key=key),
                lambda other, key=key: not has(other, "first", key),
            )
            if self._stop.wait(0.05):
                return


def has(s3: Any, bucket: str, key: str = "") -> bool:
    try:
        if key:
            s3.head_object(Bucket=bucket, Key=key)
        else:
            s3.head_bucket(Bucket=bucket)
    except ClientError as error:
        assert error.response["ResponseMetadata"]["HTTPStatusCode"] == 404
        return False
    return True


def require_one_instant(done: list[Done], s3: Any, created_at: float) -> None:
    """What was acknowledged before another operation began is there if the other one is."""
    seen = [(each, each.is_seen(s3)) for each in done]
    latest = max([created_at, *(each.began for each, is_seen in seen if is_seen)])
    assert [each for each, is_seen in seen if each.ended < latest and not is_seen] == []
    assert any(is_seen for _, is_seen in seen)
    assert not all(is_seen for _, is_seen in seen)


def require_content(s3: Any) -> int:
    count = 0
    for page in s3.get_paginator("list_objects_v2").paginate(Bucket="first"):
        for entry in page.get("Contents", ()):
            assert s3.get_object(Bucket="first", Key=entry["Key"])["Body"].read() == body_of(entry["Key"])
            count += 1
    return count


def stores(folder: Path, count: int) -> dict[str, str]:
    paths = ",".join(
        str(folder if not number else folder.with_name(f"{folder.name}{number}")) for number in range(count)
    )
    return {"STORAGE_PATH": paths, "WORKERS": "1", "ANVIL_SECRET_ENCRYPTION_KEY": KEY}


@pytest.fixture
def node(start_node: StartNode, tmp_path: Path) -> Node:
    """Removes what is deleted at once."""
    started = start_node("old", {**stores(tmp_path / "old", 3), "DELETE_GRACE_SECONDS": "0"})
    started.wait_ready()
    s3 = started.s3()
    s3.create_bucket(Bucket="first")
    for number in range(OLD):
        s3.put_object(Bucket="first", Key=f"old/{number}", Body=body_of(f"old/{number}"))
    return started


def as_before(node: Node, s3_of: Node) -> Any:
    """A client of `node` with the credential of the cluster that was backed up."""
    (node.storage / "credentials.env").write_text(
        "".join(
            f"{name}={value}\n"
            for name, value in {**s3_of.credentials, "AWS_ENDPOINT_URL": node.description["api_url"]}.items()
        )
    )
    return node.s3()


def test_a_backup_under_load_is_consistent_and_restores_onto_other_drives(
    node: Node, start_node: StartNode, tmp_path: Path
) -> None:
    place = str(tmp_path / "backups")
    issued = {
        "client_id": node.credentials["AWS_ACCESS_KEY_ID"],
        "client_secret": node.credentials["AWS_SECRET_ACCESS_KEY"],
    }
    node.s3().create_bucket(Bucket="texts")
    node.s3().put_object(Bucket="texts", Key="a.txt", Body=f"{'Wort ' * 300} zwei Häuser".encode())
    make_index(app_of(node, issued), "texts", language="german")
    with Load(node) as load:
        wait_until(lambda: len(load.done) > 20, "clients write")
        created_at = time.monotonic()
        created = json.loads(node.command("backup_create", place, "--format", "json").stdout)
        wait_until(lambda: load.done[-1].began > created_at, "clients write on")
    assert created["unreadable"] == []
    assert created["blobs_written"] == created["blobs"] > 0
    admin = ConsolePerson(node, node.credentials["ANVIL_ADMIN_USER"], node.credentials["ANVIL_ADMIN_PASSWORD"])
    assert "The last backup is" in admin.get("")[1]

    # Again: only new content is copied.
    again = json.loads(node.command("backup_create", place, "--format", "json").stdout)
    assert again["blobs_written"] < again["blobs"]
    assert node.command("backup_verify", place).returncode == 0

    new = start_node("new", stores(tmp_path / "new", 5))
    new.wait_ready()
    new.command("backup_restore", place, created["backup"])
    s3 = as_before(new, node)
    wait_until(lambda: has(s3, "first"), "the node knows the restored buckets")
    require_one_instant(load.done, s3, created_at)
    assert require_content(s3) > 0
    proved = json.loads(new.command("verify", "--read", "--format", "json").stdout)["totals"]
    assert (proved["short"], proved["lost"]) == (0, 0)
    wait_for_index(app_of(new, issued), "texts")
    assert keys(app_of(new, issued), "texts", 'Haus "Wort zwei"') == {"a.txt"}

    s3.put_object(Bucket="first", Key="a/0", Body=b"written after the restore")
    refused = new.command("backup_restore", place, check=False)
    assert refused.returncode == 1
    assert "holds buckets or objects" in refused.stderr

    # This is the state of a restore that was killed after its last load.
    new.change_regional_rows(UNFINISH)
    new.command("backup_restore", place, created["backup"])
    assert s3.get_object(Bucket="first", Key="a/0")["Body"].read() == b"written after the restore"


def shown(node: Node, *arguments: str) -> Any:
    return json.loads(node.command(*arguments, "--format", "json").stdout)


def refusal(node: Node, *arguments: str) -> str:
    done = node.command(*arguments, check=False)
    assert done.returncode == 1, done.stdout + done.stderr
    return done.stderr


def flip_silently(file: Path) -> None:
    """Damage the file as a drive does, without a new modification time."""
    before = file.stat()
    flip(file)
    os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))


@pytest.mark.long
def test_backup_damage_is_reported_repaired_and_left_out_of_a_restore(
    node: Node, start_node: StartNode, tmp_path: Path
) -> None:
    place = tmp_path / "backups"
    first = shown(node, "backup_create", str(place))["backup"]
    rotten, overwritten, *_ = place.glob("blobs/*/*")
    flip_silently(rotten)
    said = refusal(node, "backup_verify", str(place))
    assert f"{rotten.relative_to(place)} has changed" in said
    assert said.count("lacks the content of 'old/") == 1
    for key in ("", "ab" * 32):  # Another machine has no server key, or a different one.
        errors = StringIO()
        elsewhere = {"STORAGE_PATH": str(tmp_path / "none"), "ANVIL_SECRET_ENCRYPTION_KEY": key}
        with patch.dict(os.environ, elsewhere, clear=True), pytest.raises(SystemExit, match="1"):
            call_command("backup_verify", str(place), stderr=errors)
        assert "affected objects are encrypted" in errors.getvalue()
    flip(overwritten)
    second = shown(node, "backup_create", str(place))
    assert second["repaired"] == 2
    flip_silently(rotten)
    repaired = shown(node, "backup_verify", str(place), "--repair")
    assert (repaired["repaired"], repaired["damaged"], list(place.glob("blobs/*/*.damaged"))) == (1, 0, [])

    table = place / "backups" / second["backup"] / "global" / "control_bucket"
    flip(table)
    flip(rotten)
    new = start_node("new", stores(tmp_path / "new", 2))
    new.wait_ready()
    said = refusal(new, "backup_restore", str(place))
    assert f"{table.relative_to(place)} has changed" in said
    assert f"the next one is {first}" in said
    said = refusal(new, "backup_restore", str(place), first)
    assert f"{rotten.relative_to(place)} has changed" in said
    assert said.count("lacks the content of 'old/") == 1
    totals = json.loads(new.command("verify", "--format", "json", check=False).stdout)["totals"]
    assert (totals["objects"], totals["lost"]) == (OLD, 1)
    table.unlink()
    assert f"{table} is missing" in refusal(node, "backup_verify", str(place))


@pytest.mark.long
def test_another_cluster_neither_restores_without_the_key_nor_prunes(
    node: Node, start_node: StartNode, tmp_path: Path
) -> None:
    place = tmp_path / "backups"
    node.command("backup_create", str(place))
    files = sorted(place.rglob("*"))
    new = start_node("new", {"WORKERS": "1"})
    new.wait_ready()
    assert "ANVIL_SECRET_ENCRYPTION_KEY has another server key 'primary'" in refusal(new, "backup_restore", str(place))
    assert new.s3().list_buckets()["Buckets"] == []
    assert "belongs to the deployment" in refusal(new, "backup_create", str(place), "--keep", "1")
    assert sorted(place.rglob("*")) == files


@pytest.mark.long
def test_a_restored_cluster_pauses_outbound_traffic_until_resumed(
    node: Node, start_node: StartNode, tmp_path: Path
) -> None:
    place, s3, secret = str(tmp_path / "backups"), node.s3(), tmp_path / "secret"
    secret.write_text("unused")
    of_tenant = ("--tenant-name", "default")
    with webhook_receiver() as receiver:
        keys = ("--access-key", "AK", "--secret-key-file", str(secret))
        node.command("remotes_create", *of_tenant, "--name", "offsite", "--url", receiver.url, *keys)
        for name in ("hook", "active"):
            node.command("webhooks_create", *of_tenant, "--webhook-name", name, "--url", receiver.url)
        topic = {"TopicArn": "arn:aws:sns:us-east-1:default:hook", "Events": ["s3:ObjectCreated:*"]}
        s3.put_bucket_notification_configuration(
            Bucket="first", NotificationConfiguration={"TopicConfigurations": [topic]}
        )
        node.command("webhooks_pause", *of_tenant, "--webhook-name", "hook")
        s3.put_object(Bucket="first", Key="queued", Body=b"x")
        wait_until(lambda: is_waiting(node, "queued"), "the event waits", pause_seconds=0.5)
        node.command("backup_schedule", place, "--every", "6h", "--keep", "28")
        new = start_node("new", stores(tmp_path / "new", 1))
        wait_until(lambda: next(Path(place).glob("backups/*/manifest.json"), None), "the node makes the backup")
        new.wait_ready()

        restored = new.command("backup_restore", place)
        for command in (
            "anvil admin remotes resume offsite --tenant-name default",
            "anvil admin webhooks resume active --tenant-name default",
            f"anvil backup schedule {place} --resume --adopt",
        ):
            assert command in restored.stderr
        copy = as_before(new, node)
        wait_until(lambda: has(copy, "first"), "the node knows the restored buckets")
        copy.put_object(Bucket="first", Key="later", Body=b"x")
        wait_until(lambda: is_waiting(new, "later"), "the event waits", pause_seconds=0.5)
        assert receiver.told("first") == []
        new.command("webhooks_resume", *of_tenant, "--webhook-name", "hook")
        wait_until(lambda: {key for _, key in receiver.told("first")} == {"queued", "later"}, "both events arrive")

    assert "belongs to the deployment" in refusal(new, "backup_schedule", place, "--resume")
    adopted = shown(new, "backup_schedule", place, "--adopt", "--verify-every", "never")
    assert (adopted["paused"], adopted["every_seconds"], adopted["keep"]) == (True, 6 * 3600, 28)
    resumed = shown(new, "backup_schedule", place, "--resume", "--keep", "30")
    assert (resumed["paused"], resumed["every_seconds"], resumed["keep"]) == (False, 6 * 3600, 30)
    assert (resumed["verify_every_seconds"], resumed["node"]) == (None, new.description["node_id"])
    assert "belongs to the deployment" in refusal(node, "backup_create", place)


def is_waiting(node: Node, key: str) -> bool:
    """Return whether the event of this key waits for a paused webhook."""
    tasks = shown(node, "tasks_list", "--kind", "NotifyWebhook")
    return any(
        f'"{key}"' in json.dumps(task["payload"]) and "is paused" in (task["last_error"] or "") for task in tasks
    )


def killed(node: Node, arguments: tuple[str, ...], when: Callable[[], object]) -> None:
    """The command, killed as soon as `when` holds."""
    running = subprocess.Popen(node.software.command(*arguments), env=node.environ, cwd="/")
    try:
        wait_until(when, "the command is at work")
    finally:
        running.send_signal(signal.SIGKILL)
    assert running.wait() == -signal.SIGKILL


@pytest.mark.long
def test_a_restore_that_fails_between_its_two_databases_gives_nothing_away(
    node: Node, start_node: StartNode, tmp_path: Path
) -> None:
    place = str(tmp_path / "backups")
    node.command("backup_create", place)
    new = start_node("new", stores(tmp_path / "new", 1))
    new.wait_ready()
    early = new.s3()
    vectors = app_of(new, first_app(new)).client("s3vectors")
    vectors.create_vector_bucket(vectorBucketName="early")
    assert "holds buckets or objects" in refusal(new, "backup_restore", place)
    vectors.delete_vector_bucket(vectorBucketName="early")

    with psycopg.connect(socket_url(running_socket_dir(new.storage / "postgres"), GLOBAL_DATABASE)) as control:
        control.autocommit = True
        control.execute("ALTER TABLE control_bucket ADD CONSTRAINT interrupt CHECK (name <> 'first')")
        refusal(new, "backup_restore", place)
        control.execute("ALTER TABLE control_bucket DROP CONSTRAINT interrupt")
    early.create_bucket(Bucket="early")
    assert "Contents" not in early.list_objects_v2(Bucket="early"), "it must not get the ID of a restored bucket"
    early.delete_bucket(Bucket="early")

    assert shown(new, "backup_restore", place)["blobs"] == 0
    assert require_content(as_before(new, node)) == OLD
    with pytest.raises(ClientError, match="InvalidAccessKeyId"):
        early.list_buckets()


@pytest.mark.long
def test_create_and_restore_resume_after_a_kill(node: Node, start_node: StartNode, tmp_path: Path) -> None:
    place = tmp_path / "backups"
    s3 = node.s3()
    for number in range(200):
        s3.put_object(Bucket="first", Key=f"more/{number}", Body=body_of(f"more/{number}"))
    killed(node, ("backup_create", str(place)), lambda: next(place.glob("blobs/*/*"), None))
    assert json.loads(node.command("backup_list", str(place), "--format", "json").stdout) == []
    node.command("backup_create", str(place))

    new = start_node("new", stores(tmp_path / "new", 1))
    new.wait_ready()
    killed(new, ("backup_restore", str(place)), lambda: next(new.storage.glob("shards/*/*/*"), None))
    early = new.s3()
    early.create_bucket(Bucket="early")
    assert "clients have written since the restore began" in refusal(new, "backup_restore", str(place))
    early.delete_bucket(Bucket="early")
    new.command("backup_restore", str(place))
    restored = as_before(new, node)
    wait_until(lambda: has(restored, "first"), "the node knows the restored buckets")
    assert require_content(restored) == OLD + 200


@pytest.mark.long
def test_scheduled_backups_to_a_bucket_run_and_old_ones_are_pruned(node: Node, tmp_path: Path) -> None:
    s3 = node.s3()
    s3.create_bucket(Bucket="backups")
    node.environ |= {**node.credentials, "AWS_ENDPOINT_URL": node.description["api_url"]}
    place = "s3://backups/here"
    s3.put_object(Bucket="first", Key="a/large", Body=bytes(20 * 1024 * 1024))
    node.command("backup_schedule", place, "--every", "1d", "--keep", "1")

    def scheduled() -> Any:
        [schedule] = json.loads(node.command("backup_schedule", "--format", "json").stdout)
        assert not schedule["last_error"], schedule
        assert schedule["verified"] or not schedule["last_backup"]
        return schedule["last_backup"]

    first = wait_until(scheduled, "the node makes the backup", pause_seconds=1.0)
    assert [each["backup"] for each in json.loads(node.command("backup_list", place, "--format", "json").stdout)] == [
        first
    ]
    assert node.command("backup_verify", place).returncode == 0

    s3.delete_object(Bucket="first", Key="a/large")
    second = json.loads(node.command("backup_create", place, "--keep", "1", "--format", "json").stdout)
    assert second["removed"] == [first]
    assert node.command("backup_verify", place).returncode == 0
    found = s3.list_objects_v2(Bucket="backups", Prefix="here/")["Contents"]
    assert max(entry["Size"] for entry in found) < 20 * 1024 * 1024

    intact = set(tmp_path.glob("old*/shards/*/*/*"))
    s3.put_object(Bucket="first", Key="lost", Body=bytes(300_000))
    for shard in set(tmp_path.glob("old*/shards/*/*/*")) - intact:
        shard.unlink()
    folder = str(tmp_path / "incomplete")
    node.command("backup_schedule", folder)
    node.command("backup_schedule", "s3://nowhere/here")
    for metric in (
        b'schedules{state="failed"} 2.0',
        b'schedules{state="good"} 1.0',
        b'runs_total{outcome="failed"} 2.0',
    ):
        wait_until(lambda: b"anvil_backup_" + metric in node.get("/metrics")[1], "the failure is in the metrics")  # noqa: B023
    # A changed setting causes no extra backup, which would push an old one out.
    node.command("backup_schedule", place, "--verify-every", "never")
    good, incomplete, failed = shown(node, "backup_schedule")
    assert "It lacks unreadable objects" in incomplete["last_error"]
    soon = datetime.now(UTC) + timedelta(hours=2)
    assert [datetime.fromisoformat(each["due"]) < soon for each in (good, incomplete, failed)] == [False, True, True]
    node.command("backup_schedule", folder, "--remove")
    node.command("backup_schedule", "s3://nowhere/here", "--remove")
    node.command("backup_schedule", place, "--remove")
    assert json.loads(node.command("backup_schedule", "--format", "json").stdout) == []


@pytest.fixture
def servers(tmp_path: Path) -> Iterator[list[str]]:
    """URLs of empty databases, each on a server of its own."""
    tmp_path.chmod(0o755)
    running = [EmbeddedPostgres(tmp_path / f"server{number}", settings=TEST_SETTINGS) for number in range(3)]
    try:
        for server in running:
            server.start()
            create_databases(server.url("postgres"), ("anvil",))
        yield [server.url("anvil") for server in running]
    finally:
        for server in running:
            server.stop()


@pytest.mark.long
def test_a_lost_region_is_restored_with_the_surviving_global_database(
    start_node: StartNode, servers: list[str], tmp_path: Path
) -> None:
    """Two servers: the drives and the regional one are lost, the global one goes on."""
    place = str(tmp_path / "backups")
    given = {"JWT_SECRET": hashlib.sha256(b"tokens").hexdigest(), "GLOBAL_DATABASE_URL": servers[0]}
    old = start_node("old", {**stores(tmp_path / "old", 3), **given, "REGIONAL_DATABASE_URL": servers[1]})
    old.wait_ready()
    issued = first_app(old)
    s3 = app_of(old, issued).s3()
    s3.create_bucket(Bucket="first")
    for number in range(6):
        s3.put_object(Bucket="first", Key=f"k/{number}", Body=body_of(f"k/{number}"))
    vectors, index = app_of(old, issued).client("s3vectors"), {"vectorBucketName": "vectors", "indexName": "index"}
    vectors.create_vector_bucket(vectorBucketName="vectors")
    vectors.create_index(**index, dataType="float32", dimension=2, distanceMetric="cosine")
    vectors.put_vectors(**index, vectors=[{"key": "one", "data": {"float32": [1.0, 0.0]}}])
    old.command("backup_create", place)
    s3.create_bucket(Bucket="later")
    old.stop()
    with psycopg.connect(servers[0]) as control:  # Otherwise the new node waits to see whether the old one runs.
        control.execute("UPDATE control_store SET last_seen_at = now() - interval '2 minutes'")

    new = start_node("new", {**stores(tmp_path / "new", 2), **given, "REGIONAL_DATABASE_URL": servers[2]})
    new.wait_ready()
    assert "holds buckets or objects" in new.command("backup_restore", place, check=False).stderr
    assert "belongs to the deployment" in refusal(new, "backup_create", place)
    with psycopg.connect(servers[2]) as regional:
        regional.execute("DROP EXTENSION vector")
    assert "CREATE EXTENSION vector" in refusal(new, "backup_restore", place, "--region-only")
    new.command("backup_restore", place, "--region-only", "--without-pgvector")
    [indexes] = [
        row for row in json.loads(new.command("smoke", "--format", "json", check=False).stdout) if row["number"] == 10
    ]
    assert (indexes["state"], "pgvector" in indexes["reason"]) == ("fail", True)
    s3 = app_of(new, issued).s3()
    assert require_content(s3) == 6
    s3.put_object(Bucket="later", Key="x", Body=b"x")
    with psycopg.connect(servers[2]) as regional:
        regional.execute(UNFINISH)
    new.command("backup_restore", place, "--region-only", "--without-pgvector")
    assert has(s3, "later", "x")
