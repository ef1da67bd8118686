"""Anvil takes over volumes that a real MinIO has written, and then gives the same answers."""

from __future__ import annotations

import hashlib
import json
import os
import shutil
import signal
from pathlib import Path
from typing import Any

import pytest
import requests

from anvil_durability.storage_layout import StorageLayout
from anvil_site.node.start.minio_directories import import_problem
from tests.support.crashes.drive_node import flip_byte
from tests.support.minio_style_server import Server
from tests.support.node_process import PRESENT, READY_SECONDS, STOP_SECONDS
from tests.support.programs.import_command import content, public_policy
from tests.support.programs.minio_access import admin_session
from tests.support.programs.minio_volumes import (
    KMS_KEY,
    MIB,
    ROOT_KEY,
    Volume,
    add_identities,
    add_objects,
    answers,
    file_states,
    log_lines,
)
from tests.support.programs.other_stores import minio_server
from tests.support.programs.webhook_receiver import webhook_receiver
from tests.support.s3_node import App, refusal
from tests.support.waiting import wait_until

SIX = ("d{1...6}",)
ONLY_MINIO = {"MINIO_REGION": "", "MINIO_DEFAULT_BUCKETS": ""}


@pytest.fixture
def directory(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory whose name leaves room for the paths of sockets."""
    return tmp_path_factory.mktemp("v")


def server_on(volume: Volume) -> tuple[Server, App]:
    server = Server(volume.directory, " ".join(volume.drives))
    return server, App(server.url, "us-east-1", *ROOT_KEY.values())


def fill(volume: Volume, **variables: str) -> dict[str, Any]:
    with volume.minio(**variables) as minio:
        add_objects(minio.s3(), has_kms=volume.has_kms)
        add_identities(minio)
        return answers(minio)


def refused_start(server: Server, **variables: str) -> str:
    return server.run(*PRESENT.command(*server.arguments), status=1, **variables)


@pytest.mark.long
def test_a_volume_is_taken_over_despite_a_kill_and_removed_after_a_comparison(directory: Path) -> None:
    volume = Volume(directory)
    expected, (server, anvil) = fill(volume), server_on(volume)
    data, variables = directory / "data", ONLY_MINIO | volume.variables
    before = file_states(data)
    assert "Set IMPORT_MINIO=true" in refused_start(server, **variables)
    assert not (data / ".anvil").exists()

    importing = server.start(**variables, IMPORT_MINIO="true")
    try:
        log = directory / "log"
        wait_until(lambda: importing.poll() or "bucket 4 of 4" in log.read_text(), "the last bucket", READY_SECONDS)
        assert importing.poll() is None, log.read_text()
        assert "% (" in requests.get(f"{server.url}/minio/health/live", timeout=30).json()["import"]
        assert (server.health("live"), server.health("ready"), anvil.raw("GET", "/logs/a-b").status) == (200, 503, 503)
        importing.send_signal(signal.SIGSTOP)
        assert "being imported" in server.output(*PRESENT.command("healthcheck"), status=1)
        importing.send_signal(signal.SIGCONT)
        wait_until(lambda: len(list(data.glob(".anvil/shards/*/*/*"))) > 5, "some objects have arrived")
    finally:
        importing.kill()
        importing.wait(STOP_SECONDS)
    assert "Set IMPORT_MINIO=true" in refused_start(server, **variables)
    assert (data / ".anvil/secrets/secret_encryption_key").read_text().startswith("minio-kms:")

    with server.running(**variables, IMPORT_MINIO="true"):
        assert answers(anvil) == expected
        anvil.s3().delete_object(Bucket="logs", Key="a-b")
        anvil.s3().put_object(Bucket="logs", Key="new", ServerSideEncryption="aws:kms", SSEKMSKeyId="my-key")
    assert file_states(data) == before
    assert "anvil server" in server.run(*PRESENT.command("serve", "--storage-path=data"), status=1)

    with server.running(**variables, IMPORT_MINIO="true"):
        assert "is not empty" not in log.read_text()
        assert refusal(anvil.s3().head_object, Bucket="logs", Key="a-b")[0] == 404
        remove = PRESENT.command("import", "remove-minio", "data")
        message = server.run(*remove, status=1, **variables)
        assert "logs/a-b: kept" in message and "--accept-changes" in message
        with volume.minio() as minio:
            assert answers(minio) == expected
            minio.s3().put_object(Bucket="empty", Key="late", Body=b"written after going back")
        message = server.run(*remove, "--accept-changes", status=1, **variables)
        assert "empty/late: left out" in message and "--accept-data-loss" in message
    assert "has been used by MinIO" in refused_start(server, **variables)

    shutil.rmtree(data / ".anvil" / "minio_import")
    with server.running(**variables, IMPORT_MINIO="true"):
        assert content(anvil.s3(), "empty", "late") == b"written after going back"
        served = answers(anvil)
        assert "logs a-b null" not in served
        server.run(*remove, "--accept-changes", "--dry-run", **variables)
        assert (data / "logs").exists()
        server.run(*remove, "--accept-changes", **variables)
        assert [path.name for path in data.iterdir() if path.name != "node.lock"] == [".anvil"]
        assert answers(anvil) == served


@pytest.mark.parametrize(
    ("drives", "is_old"),
    [(SIX, True), (SIX, False), (("data",), True), (("d{1...8}", "e{1...4}"), False)],
    ids=["old-six", "new-six", "old-one", "pools"],
)
@pytest.mark.long
def test_every_answer_is_minios_although_a_drive_is_missing(directory: Path, drives: tuple[str], is_old: bool) -> None:
    volume = Volume(directory, drives, is_old, has_kms=drives != ("data",))
    sets = {"MINIO_ERASURE_SET_DRIVE_COUNT": "4"} if len(drives) > 1 else {}
    expected, (server, anvil) = fill(volume, **sets), server_on(volume)
    shutil.rmtree(directory / "d2", ignore_errors=True)
    if sets:
        assert "Give the directories of all pools" in server.run(
            *PRESENT.command("import", "minio", drives[0]), status=1
        )
    with server.running(**ONLY_MINIO | volume.variables, IMPORT_MINIO="true"):
        found = answers(anvil)
    if is_old:  # It does not store the checksum of a multipart object, so Anvil has computed its own.
        found, expected = (
            {key: each[key] for key in each if "checksum-parts" not in key} for each in (found, expected)
        )
    assert found == expected
    with volume.minio(**sets) as minio:
        assert content(minio.s3(), "history", "report") == b"latest"


def test_damage_is_repaired_or_named_and_nothing_deleted_returns(directory: Path) -> None:
    volume, body = Volume(directory / "minio", SIX), os.urandom(2 * MIB)
    with volume.minio() as minio:
        s3 = minio.s3()
        s3.create_bucket(Bucket="files")
        for key in ("repaired", "lost", "unlisted", "deleted", "replaced"):
            s3.put_object(Bucket="files", Key=key, Body=body)
        s3.put_object(Bucket="files", Key="secret", Body=body, ServerSideEncryption="AES256")
        shutil.copytree(volume.directory / "d1" / "files", directory / "offline")
        s3.delete_object(Bucket="files", Key="deleted")
        s3.put_object(Bucket="files", Key="replaced", Body=b"newer")
    drives = [volume.directory / f"d{number}" for number in range(1, 7)]
    shutil.rmtree(drives[0] / "files")
    (directory / "offline").rename(drives[0] / "files")
    for position, drive in enumerate(drives):  # Each drive is damaged, but only three in each block.
        [shard] = drive.glob("files/repaired/*/part.1")
        flip_byte(shard, 100 if position % 2 else shard.stat().st_size - 1)
    for drive in drives[:4]:
        [shard] = drive.glob("files/lost/*/part.1")
        flip_byte(shard, shard.stat().st_size - 1)
        flip_byte(drive / "files" / "unlisted" / "xl.meta", 50)
    (drives[2] / "files" / "dropped.txt").write_text("copied into the volume")
    (drives[2] / "files" / "link").symlink_to("/etc")

    server = Server(directory / "a")
    command = PRESENT.command("import", "minio", *volume.arguments)
    with server.running(**ONLY_MINIO | ROOT_KEY):
        s3 = App(server.url, "us-east-1", *ROOT_KEY.values()).s3()
        messages = server.run(*command, status=1)
        for expected in (
            "files/lost: it needs 3 intact shards and has 2; mount any missing drives",
            "files/unlisted: its version null needs the same metadata on 3 drives and has it on 2; xl.meta is damaged",
            "files/secret: it is encrypted with the key 'my-key'; set MINIO_KMS_SECRET_KEY",
            "files/dropped.txt: it is a plain file",
            "files/link: it is a plain file",
        ):
            assert expected in messages
        assert "does not decrypt it" in server.run(*command, status=1, MINIO_KMS_SECRET_KEY=f"my-key:{'A' * 43}=")
        assert "is left from a deletion" in server.output(*command, status=1, **KMS_KEY)
        found = {each["Key"]: content(s3, "files", each["Key"]) for each in s3.list_objects(Bucket="files")["Contents"]}
        assert found == {"repaired": body, "replaced": b"newer", "secret": body}
        assert "1 more drive" in server.run(*PRESENT.command("import", "remove-minio", *map(str, drives[:5])), status=1)
        assert "only 2 here" in server.run(*PRESENT.command("import", "minio", *map(str, drives[:2])), status=1)


@pytest.mark.long
def test_plain_files_keep_their_metadata_and_an_incomplete_import_does_not_start(directory: Path) -> None:
    """The files are those of MinIO's releases up to 2022, of which conda-forge has none."""
    data, text = directory / "data", log_lines(MIB)
    etag = hashlib.md5(text).hexdigest()
    described = {"version": "1.0.2", "meta": {"X-Amz-Meta-A": "b", "content-type": "text/x-log", "etag": etag}}
    files = {
        ".minio.sys/format.json": json.dumps(
            {"version": "1", "format": "fs", "id": "x", "fs": {"version": "2"}}
        ).encode(),
        ".minio.sys/buckets/site/policy.json": public_policy("site").encode(),
        ".minio.sys/buckets/site/a/today.log/fs.json": json.dumps(described).encode(),
        ".minio.sys/buckets/site/damaged/fs.json": json.dumps(described).encode(),
        "site/a/today.log": text,
        "site/damaged": text[::-1],
        "site/dropped.html": b"<p>copied into the volume</p>",
    }
    for name, stored in files.items():
        (data / name).parent.mkdir(parents=True, exist_ok=True)
        (data / name).write_bytes(stored)
        os.utime(data / name, (1_600_000_000, 1_600_000_000))
    (data / "site" / "folder").mkdir()
    server, anvil = server_on(Volume(directory))
    assert "needs MinIO's root user" in server.run(*PRESENT.command(*server.arguments), status=2, IMPORT_MINIO="true")

    huge = data / "site" / "huge"
    huge.touch()
    os.truncate(huge, 2 * shutil.disk_usage(data).total)
    assert "The import needs" in refused_start(server, **ROOT_KEY, IMPORT_MINIO="true")
    assert not (data / ".anvil").exists()
    huge.unlink()

    message = refused_start(server, **ROOT_KEY, IMPORT_MINIO="objects")
    assert "site/damaged: the bytes from the source do not match its ETag" in message
    assert "IMPORT_MINIO=partial" in message
    with server.running(**ONLY_MINIO | ROOT_KEY, IMPORT_MINIO="partial"):
        s3 = anvil.s3()
        listed = s3.list_objects(Bucket="site")["Contents"]
        assert [each["Key"] for each in listed] == ["a/today.log", "dropped.html", "folder/"]
        log = s3.head_object(Bucket="site", Key="a/today.log")
        assert (log["ETag"], log["ContentType"], log["Metadata"]) == (f'"{etag}"', "text/x-log", {"a": "b"})
        assert log["LastModified"].timestamp() == 1_600_000_000
        assert s3.head_object(Bucket="site", Key="dropped.html")["ContentType"] == "text/html"
        assert App(server.url, "us-east-1", "", "").raw("GET", "/site/a/today.log").body == text
        assert "anvil import accept minio-volume:x" in server.run(*PRESENT.command("cluster", "status"))
        assert "incomplete" in str(import_problem([data / ".anvil"]))
        s3.delete_object(Bucket="site", Key="dropped.html")

    (data / "site" / "damaged").write_bytes(text)
    with server.running(**ONLY_MINIO | ROOT_KEY, IMPORT_MINIO="true"):
        assert content(s3, "site", "damaged") == text
        assert "incomplete" not in server.run(*PRESENT.command("cluster", "status"))
        assert import_problem([data / ".anvil"]) is None
    accept_a_setting_and_restore_the_record(directory, text)


def accept_a_setting_and_restore_the_record(directory: Path, text: bytes) -> None:
    (server, _), data = server_on(Volume(directory)), directory / "data"
    huge = data / "site" / "huge"
    (data / ".minio.sys" / "tmp").mkdir()
    huge.touch()
    os.truncate(huge, 2 * shutil.disk_usage(data).total)
    assert "The import needs" in refused_start(server, **ROOT_KEY, IMPORT_MINIO="true")
    huge.unlink()
    (data / ".minio.sys" / "unknown").touch()
    with server.running(**ONLY_MINIO | ROOT_KEY, IMPORT_MINIO="objects"):
        assert "incomplete" in str(import_problem([data / ".anvil"]))
        server.run(*PRESENT.command("import", "accept", "minio-volume:x"))
        assert import_problem([data / ".anvil"]) is None
        server.run(*PRESENT.command("backup", "create", "backups"))

    key = {"ANVIL_SECRET_ENCRYPTION_KEY": StorageLayout(data / ".anvil").secret_encryption_key.read_text().strip()}
    shutil.rmtree(data / ".anvil")
    restored, anvil = server_on(Volume(directory / "r"))
    with restored.running(**ONLY_MINIO | ROOT_KEY | key):
        restored.run(*PRESENT.command("backup", "restore", str(directory / "backups")), **key)
        message = restored.run(*PRESENT.command("import", "minio", str(data)), status=1)
        assert "site/dropped.html: in conflict: it was deleted at the target" in message
        assert content(anvil.s3(), "site", "damaged") == text


@pytest.mark.long
def test_notification_rules_arrive_and_tiered_objects_are_named(directory: Path) -> None:
    volume = Volume(directory / "minio", has_kms=False)
    with webhook_receiver() as receiver, minio_server(directory) as cold:
        target = {"MINIO_NOTIFY_WEBHOOK_ENABLE_1": "on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT_1": receiver.url}
        rule = {"QueueArn": "arn:minio:sqs::1:webhook", "Events": ["s3:ObjectCreated:*"]}
        cold.s3().create_bucket(Bucket="cold")
        with volume.minio(**target) as minio, admin_session(minio) as admin:
            s3 = minio.s3()
            tier = {"Endpoint": cold.url, "AccessKey": cold.access_key, "SecretKey": cold.secret_key, "Bucket": "cold"}
            admin.request(
                "PUT", "tier", body=admin.seal({"Version": "v1", "Type": "minio", "Name": "COLD", "MinIO": tier})
            )
            s3.create_bucket(Bucket="files")
            move = {
                "Status": "Enabled",
                "Filter": {"Prefix": "old"},
                "Transitions": [{"Days": 0, "StorageClass": "COLD"}],
            }
            s3.put_bucket_lifecycle_configuration(Bucket="files", LifecycleConfiguration={"Rules": [move]})
            for key in ("old", "recent"):
                s3.put_object(Bucket="files", Key=key, Body=os.urandom(MIB))
            wait_until(lambda: s3.head_object(Bucket="files", Key="old").get("StorageClass") == "COLD", "it has moved")
            s3.put_bucket_notification_configuration(
                Bucket="files", NotificationConfiguration={"QueueConfigurations": [rule]}
            )
        server, anvil = server_on(volume)
        with server.running(**ONLY_MINIO | ROOT_KEY | target, IMPORT_MINIO="partial"):
            log = (volume.directory / "log").read_text()
            assert "files/old: its content is on MinIO's tier 'COLD'" in log and "files?notification" not in log
            [kept] = anvil.s3().get_bucket_notification_configuration(Bucket="files")["QueueConfigurations"]
            assert kept.items() >= rule.items()
