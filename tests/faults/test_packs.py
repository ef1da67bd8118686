"""Packed objects on real nodes: backups, replicas, and a recovery from a metadata snapshot."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from tests.support import snapshots, text_search
from tests.support.crashes.crash_load import content
from tests.support.crashes.drive_node import DriveNode, destroy, drive_node, flip_byte
from tests.support.metadata import assert_consistent, rows
from tests.support.packs import PACK_AT_ONCE, wait_until_packed
from tests.support.requests import replication
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

OPTIONS = PACK_AT_ONCE | {"EMBEDDED_DATABASE_MIRRORS": "off"}
BODIES = {"row": content("row", 5000), "blob": content("blob", 200_000), "text.txt": b"the walrus sleeps " * 200}


def fill(node: DriveNode, **encryption: str) -> Any:
    s3 = node.app.s3()
    s3.create_bucket(Bucket="data")
    for key, body in BODIES.items():
        s3.put_object(Bucket="data", Key=key, Body=body, **({} if key == "text.txt" else encryption))
    return s3


def read_all(s3: Any, bucket: str = "data") -> dict[str, bytes]:
    keys = [entry["Key"] for entry in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]
    return {key: s3.get_object(Bucket=bucket, Key=key)["Body"].read() for key in keys}


def test_packed_objects_are_searched_and_restored_after_their_packs_are_lost(tmp_path: Path) -> None:
    place = str(tmp_path / "backups")
    with drive_node(tmp_path, 3, OPTIONS) as node:
        node.start()
        s3, url = fill(node, ServerSideEncryption="aws:kms"), node.databases.regional_url
        wait_until_packed(url)
        text_search.make_index(node.app, "data")
        assert text_search.keys(node.app, "data", "walrus") == {"text.txt"}
        assert s3.get_object(Bucket="data", Key="blob", Range="bytes=70-99")["Body"].read() == BODIES["blob"][70:100]
        node.command("backup_create", place)

        for file in snapshots.object_files(node.paths):
            file.unlink(missing_ok=True)
        assert node.app.raw("GET", "/data/row").status == 503
        node.command("backup_restore", place, "--bucket", "data", "--repair")
        assert read_all(s3) == BODIES
        for file in snapshots.object_files(node.paths):
            file.unlink(missing_ok=True)
        for key in BODIES:
            s3.delete_object(Bucket="data", Key=key)
        node.command("backup_restore", place, "--bucket", "data")
        assert read_all(s3) == BODIES


def test_replicas_of_packed_objects_outlive_the_expiry_of_their_source(tmp_path: Path) -> None:
    options = OPTIONS | {"LIFECYCLE_DAY_SECONDS": "1", "METADATA_SNAPSHOT_INTERVAL_SECONDS": "0"}
    with drive_node(tmp_path, 3, options) as node:
        node.start()
        s3, url = fill(node), node.databases.regional_url
        s3.create_bucket(Bucket="copy")
        for bucket in ("data", "copy"):
            s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
        wait_until_packed(url)
        packs = [pack_id for (pack_id,) in rows(url, "SELECT id FROM pack")]
        replication.replicate(s3, "data", replication.rule("copy", ExistingObjectReplication={"Status": "Enabled"}))
        replication.wait_for(s3, "data", "COMPLETED", *BODIES)

        expire = {"Expiration": {"Days": 1}, "NoncurrentVersionExpiration": {"NoncurrentDays": 1}}
        rules = {"Rules": [{"Status": "Enabled", "Filter": {}, **expire}]}
        s3.put_bucket_lifecycle_configuration(Bucket="data", LifecycleConfiguration=rules)
        wait_until(lambda: not rows(url, "SELECT FROM blob WHERE id = ANY (%s)", [packs]), "the packs are deleted")
        wait_until_packed(url)
        assert (read_all(s3), read_all(s3, "copy")) == ({}, BODIES)
        assert_consistent(url)


def test_a_backup_repairs_locked_versions_in_place(tmp_path: Path) -> None:
    place, bodies = tmp_path / "backups", [content("packed", 5000), content("large", 2 << 20)]
    with drive_node(tmp_path, 3, OPTIONS) as node:
        node.start()
        s3, target = node.app.s3(), {"Bucket": "locked", "Key": "key"}
        s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
        ids = [s3.put_object(**target, Body=body, ObjectLockLegalHoldStatus="ON")["VersionId"] for body in bodies]
        wait_until_packed(node.databases.regional_url)
        node.command("backup_create", str(place))
        for file in snapshots.object_files(node.paths[:2]):
            flip_byte(file, 200)

        def repair() -> tuple[int, int]:
            arguments = (str(place), "--bucket", "locked", "--repair", "--format", "json")
            done = node.command("backup_restore", *arguments, check=False)
            return done.returncode, json.loads(done.stdout)["repaired_blobs"]

        largest = max(place.rglob("*"), key=lambda path: path.stat().st_size)
        flip_byte(largest, 200)
        assert repair() == (1, 1), "a damaged copy is reported and not used"
        flip_byte(largest, 200)
        assert [repair(), repair()] == [(0, 1), (0, 0)]
        assert [s3.get_object(**target, VersionId=each)["Body"].read() for each in ids] == bodies
        node.command("verify", "--read")


def test_the_objects_of_a_quiet_bucket_survive_the_loss_of_the_database(tmp_path: Path) -> None:
    options = snapshots.snapshot_options() | OPTIONS | {"PACK_AFTER_SECONDS": ""}
    with drive_node(tmp_path, 3, options) as node:
        node.start()
        s3, url = node.app.s3(), node.databases.regional_url
        wait_until(lambda: rows(url, "SELECT FROM pack_state"), "packing has started")
        s3.create_bucket(Bucket="data")
        s3.put_object(Bucket="data", Key="row", Body=BODIES["row"])
        assert rows(url, "UPDATE staged_version SET since = since - interval '1 hour' RETURNING 1")
        wait_until(lambda: rows(url, "SELECT FROM staged_version WHERE is_deferred"), "the body is deferred")
        snapshots.wait_for_snapshot(node.databases)
        node.stop()
        assert not snapshots.object_files(node.paths)
        destroy(node.primary / "postgres")

        snapshots.recover(options | {"STORAGE_PATH": ",".join(map(str, node.paths))}, status=0)
        node.start()
        assert read_all(s3) == {"row": BODIES["row"]}


def test_a_recovery_finds_objects_that_moved_after_its_snapshot(tmp_path: Path) -> None:
    options = snapshots.snapshot_options() | OPTIONS
    with drive_node(tmp_path, 3, options) as node:
        node.start(PACK_AFTER_SECONDS="0")
        s3 = fill(node)
        s3.put_object(Bucket="data", Key="deleted", Body=bytes(60_000))
        node.stop()
        node.start()
        url = node.databases.regional_url
        wait_until_packed(url)
        wait_until(lambda: not rows(url, "SELECT FROM retired_blobs"), "snapshots let go of the blob on an idle node")
        snapshots.wait_for_snapshot(node.databases)
        snapshots.block_snapshots(node.databases)
        [(pack_id,)] = rows(url, "SELECT pack_id FROM object_version WHERE key = 'row'")
        s3.delete_object(Bucket="data", Key="deleted")
        is_overdue = "SELECT FROM retired_blobs WHERE %s = ANY (blob_ids) AND retired < now() - interval '5 s'"
        wait_until(lambda: rows(url, is_overdue, [pack_id]), "the compacted pack is kept beyond its grace period")
        node.stop()
        destroy(node.primary / "postgres")

        # The new pack counts as data that was written after the snapshot.
        snapshots.recover(options | {"STORAGE_PATH": ",".join(map(str, node.paths))}, status=4)
        node.start()
        assert read_all(s3) == BODIES | {"deleted": bytes(60_000)}
        node.command("verify", "--read")
