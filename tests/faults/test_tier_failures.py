"""Tiers under kills, outages and damage, and with backups and recovery."""

from __future__ import annotations

import json
import os
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.faults.kill_cases import TIER_POINTS
from tests.support import snapshots
from tests.support.crashes.drive_node import DriveNode, destroy, drive_node
from tests.support.metadata import assert_consistent, rows
from tests.support.node_process import is_alive, running_node
from tests.support.packs import wait_until_packed
from tests.support.programs.other_stores import OtherStore, garage_server, minio, minio_server
from tests.support.remote_tiers import (
    BODIES,
    OPTIONS,
    Tier,
    delete_all,
    fill,
    is_remote,
    is_restored,
    read_all,
    transition,
    wait_until_remote,
)
from tests.support.s3_node import refusal
from tests.support.waiting import wait_until

__all__ = ["minio"]
pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]


@contextmanager
def anvil_server(directory: Path) -> Iterator[OtherStore]:
    with running_node(directory, workers=1) as node:
        yield OtherStore(node.url, node.access_key, node.secret_key)


def metric(node: DriveNode, name: str) -> str | None:
    lines = node.life.get("/metrics")[1].decode().splitlines()
    return next((line.split()[-1] for line in lines if line.startswith(name + "{")), None)


def kill_at(node: DriveNode, trigger: Path, action: Callable[[], object]) -> None:
    """Run `action`, and kill the steward when it reaches the failpoint that `trigger` arms."""
    trigger.touch()
    action()
    wait_until(lambda: not trigger.exists(), f"the steward stops at {trigger.name}")
    [pid] = [pid for name, pid in node.life.children().items() if "steward" in name]
    os.kill(pid, signal.SIGKILL)
    wait_until(lambda: not is_alive(pid), "the steward has ended")
    # This saves the wait for its leases, and shows that safety does not depend on them.
    url, holder = node.databases.regional_url, [f"%/{pid}"]
    rows(url, "UPDATE task SET holder = NULL, due = now() WHERE holder LIKE %s RETURNING 1", holder)
    rows(url, "UPDATE lease SET expires = now() WHERE holder LIKE %s RETURNING 1", holder)


@pytest.mark.parametrize("server", [garage_server, anvil_server])
def test_a_kill_at_any_step_loses_nothing_and_leaves_nothing(tmp_path: Path, server: Callable) -> None:
    """The model test does this with MinIO as the tier."""
    (tmp_path / "remote").mkdir()
    *uploading, recalled, deleted = triggers = [tmp_path / point for point in TIER_POINTS]
    with server(tmp_path / "remote") as store, drive_node(tmp_path, 3, OPTIONS) as node:
        node.start(ANVIL_FAILPOINTS=";".join(f"{each.name}=stop:{each}" for each in triggers))
        tier, s3, target, bodies = Tier(node, store).create(), node.app.s3(), {"Bucket": "data", "Key": "key"}, {}
        s3.create_bucket(Bucket="data", ObjectLockEnabledForBucket=True)
        transition(s3, "data", tier.name)

        def put() -> None:
            body = os.urandom(1_200_000)
            bodies[s3.put_object(**target, Body=body, ObjectLockLegalHoldStatus="ON")["VersionId"]] = body

        def read() -> dict[str, bytes]:
            return {each: s3.get_object(**target, VersionId=each)["Body"].read() for each in bodies}

        for trigger in uploading:
            kill_at(node, trigger, put)
            assert read() == bodies
            wait_until_remote(node)
        wait_until(lambda: not snapshots.object_files(node.paths), "the local shards are gone")
        wait_until(lambda: len(tier.object_keys()) == len(bodies), "the interrupted uploads are deleted")
        kill_at(node, recalled, lambda: s3.restore_object(**target, RestoreRequest={"Days": 1}))
        wait_until(lambda: is_restored(s3, "data", "key"), "the restore is complete")
        assert read() == bodies
        node.command("verify", "--read")
        for each in bodies:
            assert refusal(s3.delete_object, **target, VersionId=each)[0] == 403
            s3.put_object_legal_hold(**target, VersionId=each, LegalHold={"Status": "OFF"})
        kill_at(node, deleted, lambda: delete_all(s3, "data"))
        tier.wait_until_empty()
        assert_consistent(node.databases.regional_url)


def test_a_tier_that_hangs_affects_only_its_own_objects(tmp_path: Path) -> None:
    with minio_server(tmp_path) as store, drive_node(tmp_path, 3, OPTIONS | {"SCRUB_INTERVAL_SECONDS": "2"}) as node:
        node.start()
        tier, s3 = Tier(node, store).create(), node.app.s3()
        s3.create_bucket(Bucket="data")
        fill(s3, "data", StorageClass=tier.name)
        wait_until_remote(node)
        assert store.pid is not None
        os.kill(store.pid, signal.SIGSTOP)
        try:
            for key in BODIES:
                reply = node.app.raw("GET", f"/data/{key}")
                assert reply.status == 503 and tier.name.encode() in reply.body and store.url.encode() not in reply.body
            wait_until(lambda: metric(node, "anvil_tier_up") == "0.0", "the metric reports the outage")
            s3.put_object(Bucket="data", Key="large", Body=BODIES["large"], StorageClass=tier.name)
            assert node.app.raw("GET", "/data/large").body == BODIES["large"]
            s3.restore_object(Bucket="data", Key="parts", RestoreRequest={"Days": 1})
            assert not is_restored(s3, "data", "parts")
            assert f"The tier {tier.name} is unavailable" in node.command("cluster_status", check=False).stdout
            findings = json.loads(node.command("verify", "--format", "json", check=False).stdout)["findings"]
            warned = {each["key"] for each in findings if each["state"] == "unreachable"}
            assert warned >= {"small", "medium", "parts"}
        finally:
            os.kill(store.pid, signal.SIGCONT)
        wait_until(lambda: is_restored(s3, "data", "parts") and is_remote(node, "large"), "the waiting work is done")
        wait_until(lambda: node.app.raw("GET", "/data/large").status == 200, "reads resume")
        assert read_all(s3, "data") == BODIES
        wait_until(lambda: metric(node, "anvil_tier_up") == "1.0", "the metric recovers")


def test_backups_hold_tiered_data_and_a_restored_cluster_leaves_the_tier_alone(
    tmp_path: Path, minio: OtherStore
) -> None:
    options, place = snapshots.snapshot_options() | OPTIONS, str(tmp_path / "backups")
    with drive_node(tmp_path / "first", 3, options | {"SCRUB_INTERVAL_SECONDS": "2"}) as node:
        node.start()
        s3 = node.app.s3()
        s3.create_bucket(Bucket="data")
        fill(s3, "data", StorageClass="GLACIER")
        wait_until_packed(node.databases.regional_url)
        tier = Tier(node, minio, "GLACIER").create()  # It takes the objects that already have this class.
        wait_until(lambda: not snapshots.object_files(node.paths), "the local shards are gone")
        node.command("backup_create", place)
        lost, *changed = tier.object_keys()
        tier.remote.delete_object(Bucket=tier.bucket, Key=lost)
        for key in changed:
            tier.remote.put_object(Bucket=tier.bucket, Key=key, Body=tier.read(key)[::-1])
        assert all(node.app.raw("GET", f"/data/{key}").headers["x-anvil-damaged"] for key in BODIES)
        wait_until(lambda: metric(node, "anvil_tier_missing_blobs") == "1.0", "the scrub finds the loss")
        report = node.command("verify", "--read", check=False)
        assert report.returncode and all(key in report.stdout for key in BODIES)
        assert "Lost objects: 4," in node.command("cluster_status", check=False).stdout
        s3.delete_object(Bucket="data", Key="large")
        node.command("backup_restore", place, "--bucket", "data", "--repair")
        assert "Lost objects" not in node.command("cluster_status", check=False).stdout
        wait_until_remote(node)
        assert read_all(s3, "data") == BODIES
        wait_until(lambda: {lost, *changed}.isdisjoint(tier.object_keys()), "the damaged copies are deleted")
        node.command("backup_create", place)
        credentials, originals = node.credentials, tier.object_keys()
    with drive_node(tmp_path / "second", 2, options) as node:
        node.start()
        assert "anvil admin tiers resume GLACIER" in node.command("backup_restore", place).stderr
        node.credentials = credentials
        node.stop()
        node.start()
        s3 = node.app.s3()
        assert (read_all(s3, "data"), tier.object_keys()) == (BODIES, originals)
        node.command("admin", "tiers", "resume", "GLACIER")
        wait_until_remote(node)
        delete_all(s3, "data")
        wait_until(lambda: not rows(node.databases.regional_url, "SELECT FROM tier_copy"), "its own copies are deleted")
        assert tier.object_keys() == originals


def test_a_recovery_finds_objects_that_moved_to_or_from_a_tier_later(tmp_path: Path, minio: OtherStore) -> None:
    options = OPTIONS | snapshots.snapshot_options()
    with drive_node(tmp_path, 3, options) as node:
        node.start()
        tier, s3, url = Tier(node, minio).create(), node.app.s3(), node.databases.regional_url
        s3.create_bucket(Bucket="data")
        fill(s3, "data")
        snapshots.wait_for_snapshot(node.databases)
        transition(s3, "data", tier.name)
        wait_until(lambda: not snapshots.object_files(node.paths), "newer snapshots release the local shards")
        s3.delete_bucket_lifecycle(Bucket="data")
        s3.put_object(Bucket="data", Key="later", Body=BODIES["large"])
        snapshots.wait_for_snapshot(node.databases)
        snapshots.block_snapshots(node.databases)
        s3.copy_object(Bucket="data", Key="later", CopySource="data/later", StorageClass=tier.name)
        s3.copy_object(Bucket="data", Key="large", CopySource="data/large", StorageClass="STANDARD")
        held = "SELECT FROM task WHERE last_error LIKE '%%metadata snapshot%%'"
        wait_until(lambda: len(rows(url, held)) == 3, "both previous locations are kept")
        node.stop()
        destroy(node.primary / "postgres")
        _, messages = snapshots.recover(options | {"STORAGE_PATH": ",".join(map(str, node.paths))}, status=4)
        assert "Blobs on tiers" in messages
        node.start()
        assert read_all(s3, "data") == BODIES | {"later": BODIES["large"]}
        node.command("verify", "--read")
