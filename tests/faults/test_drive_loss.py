"""A node loses as many drives as its profile promises, the one with the embedded database among them."""

from __future__ import annotations

import json
import os
import subprocess
from pathlib import Path

import pytest

from tests.support.crashes.drive_load import BUCKET, DriveLoad
from tests.support.crashes.drive_losses import lose, replace_and_heal
from tests.support.crashes.drive_node import DriveNode, destroy, drive_node
from tests.support.node_process import PRESENT, read_credentials
from tests.support.postgres import Databases
from tests.support.snapshots import wait_for_snapshot
from tests.support.waiting import wait_until

WRITES_ALONE = {"MIN_PROFILE": "1+0"}
ACCEPT = "--accept-data-loss"


def unplug(*paths: Path) -> None:
    for path in paths:
        path.rename(path.with_suffix(".away"))


def plug_in(*paths: Path) -> None:
    for path in paths:
        path.with_suffix(".away").rename(path)


def keys(node: DriveNode) -> set[str]:
    return {entry["Key"] for entry in node.app.s3().list_objects_v2(Bucket=BUCKET).get("Contents", [])}


def put(node: DriveNode, key: str) -> None:
    node.app.s3().put_object(Bucket=BUCKET, Key=key, Body=key.encode())


def node_id(node: DriveNode) -> str:
    return str(json.loads(node.life.get("/health", url=node.url)[1])["node_id"])


@pytest.mark.long
def test_six_stores_survive_losing_the_database_and_a_mirror_twice(tmp_path: Path) -> None:
    with drive_node(tmp_path, 6) as node:
        node.start()
        assert len(node.mirrors()) == 2, "a new database is mirrored before it serves"
        wait_until(lambda: "tolerates the loss of any 2" in node.life.log.read_text(), "the banner is printed")
        identity, load = node_id(node), DriveLoad(node.app)
        first = [node.primary, node.mirrors()[0]]
        lose(node, load, first, killed=False)
        wait_until(
            lambda: f"unavailable: {first[0]}, {first[1]}" in node.life.log.read_text(), "the new banner is true"
        )
        replace_and_heal(node, first, 2)
        lose(node, load, [node.primary, node.mirrors()[1]], killed=True)
        assert node_id(node) == identity
        assert read_credentials(node.primary / "credentials.env") == node.credentials
        assert BUCKET in node.command("ls").stdout, "commands find the credentials in the new primary store"


@pytest.mark.long
@pytest.mark.parametrize(("stores", "parity", "killed"), [(2, 1, False), (3, 1, True), (4, 2, False)])
def test_smaller_profiles_survive_losing_the_database_drive(
    stores: int, parity: int, killed: bool, tmp_path: Path
) -> None:
    with drive_node(tmp_path, stores, WRITES_ALONE) as node:
        node.start()
        lost = [node.primary, *node.mirrors()][:parity]
        lose(node, DriveLoad(node.app), lost, killed=killed)
        for path in lost:
            node.replace_drive(path)
        assert node.primary not in node.wait_mirrored(parity)


@pytest.mark.long
def test_a_returning_primary_drive_never_serves_its_stale_database(tmp_path: Path) -> None:
    with drive_node(tmp_path, 6) as node:
        node.start()
        first = node.primary
        node.app.s3().create_bucket(Bucket=BUCKET)
        put(node, "old")
        node.kill()
        refusal = node.refusal(EMBEDDED_DATABASE_SETTINGS="work_mem=1kB")
        assert "Check EMBEDDED_DATABASE_SETTINGS" in refusal
        assert not node.logged("The embedded database needs recovery")
        unplug(first)
        subprocess.run(["cp", "-a", first.with_suffix(".away"), tmp_path / "copy"], check=True)
        node.start()
        put(node, "new")
        node.app.s3().delete_object(Bucket=BUCKET, Key="old")
        node.stop()

        plug_in(first)
        unplug(*node.paths[1:])
        assert "may be outdated: only 1 of the node's 6 stores" in node.refusal()
        assert "may be outdated" in node.command("admin", "buckets", "list", check=False).stderr
        plug_in(*node.paths[1:])
        node.start(paths=[first, *reversed(node.paths[1:])])
        assert keys(node) == {"new"}
        assert not (first / "postgres").exists()
        [folder] = (first / "set-aside").iterdir()
        assert (folder / "postgres" / "data" / "PG_VERSION").exists()
        wait_until(lambda: (status := node.status()) and str(folder) in "".join(status.notices), "it is reported")

        destroy(first)
        (tmp_path / "copy").rename(first)
        wait_until(lambda: not (first / "node").exists(), "it is also set aside while the node runs")
        assert keys(node) == {"new"}


@pytest.mark.long
def test_a_mirror_that_may_lack_writes_is_used_only_when_the_loss_is_accepted(tmp_path: Path) -> None:
    with drive_node(tmp_path, 3) as node:
        node.start()
        node.app.s3().create_bucket(Bucket=BUCKET)
        put(node, "mirrored")
        [mirror] = node.mirrors()
        node.stop()
        unplug(mirror)
        node.start(EMBEDDED_DATABASE_MIRRORS="off")
        node.app.s3().put_object(Bucket=BUCKET, Key="not mirrored", Body=bytes(100_000))
        wait_until(lambda: "the database has 0 mirrors" in node.life.log.read_text(), "the banner is true")
        node.stop()
        destroy(node.primary)
        plug_in(mirror)
        refusal = node.refusal()
        assert f"The mirror on {mirror} stopped receiving changes" in refusal
        assert ACCEPT in refusal
        node.start(ACCEPT, ORPHAN_GRACE_SECONDS="0")
        assert keys(node) == {"mirrored"}
        assert list(mirror.glob("set-aside/*/*/base-*.tar")), "no mirror is deleted after an accepted loss"
        node.command("repair", "run", "--wait", check=False)
        assert list(tmp_path.glob("d*/shards/*/*/*-*.?")), "nor a shard of what was lost"


@pytest.mark.long
def test_diverged_database_copies_are_refused_until_the_operator_chooses(tmp_path: Path) -> None:
    with drive_node(tmp_path, 2, WRITES_ALONE) as node:
        left, right = node.paths
        node.start()
        node.app.s3().create_bucket(Bucket=BUCKET)
        for present, absent in ((left, right), (right, left)):
            node.stop()
            unplug(absent)
            assert "only 1 of the node's 2 stores" in node.refusal()
            node.start(ACCEPT, MIN_PROFILE="1+0")
            put(node, present.name)
            node.stop()
            plug_in(absent)
        assert "two histories" in node.refusal()
        unplug(right)
        node.start(ACCEPT)
        plug_in(right)
        assert node.wait_mirrored(1) == [right]
        assert keys(node) == {left.name}
        assert list((right / "set-aside").glob("*/postgres/data/PG_VERSION"))


@pytest.mark.long
def test_changes_by_commands_while_no_node_runs_are_mirrored(tmp_path: Path) -> None:
    with drive_node(tmp_path, 3) as node:
        node.start()
        node.stop()
        node.life.environ["STORAGE_PATH"] = str(node.paths[0])  # the command finds the other stores itself
        node.command("admin", "tenants", "create", "--name", "offline")
        node.life.environ["STORAGE_PATH"] = ",".join(map(str, node.paths))
        destroy(node.paths[0])
        failed = node.command("admin", "tenants", "list", check=False)
        assert (failed.returncode, "Start the node" in failed.stderr) == (1, True)
        node.start()
        assert "offline" in node.command("admin", "tenants", "list").stdout


@pytest.mark.long
def test_secrets_are_restored_and_no_other_store_reveals_them(tmp_path: Path) -> None:
    with drive_node(tmp_path, 3) as node:
        node.start()
        load = DriveLoad(node.app)
        load.write_some()
        key_file = node.primary / "secrets" / "secret_encryption_key"
        key = key_file.read_bytes()
        secrets = (key.strip(), bytes.fromhex(key.decode()), node.credentials["ANVIL_ADMIN_PASSWORD"].encode())
        (node.primary / "credentials.env").unlink()
        node.stop()
        for file in (path for store in node.paths[1:] for path in store.rglob("*") if path.is_file()):
            content = file.read_bytes()
            assert not any(secret in content for secret in secrets), file
        key_file.write_text(os.urandom(32).hex())
        refusal = node.refusal()
        assert all(text in refusal for text in ("differs from its copy", "docs/security/keys.md", "empty drives"))
        key_file.unlink()
        (node.primary / "node" / "stores.json").write_text("{ damaged")
        node.start()
        assert key_file.read_bytes() == key
        node.stop()
        destroy(node.primary)
        node.start()
        load.check()
        assert not (node.primary / "credentials.env").exists(), "a file that was deleted on purpose stays deleted"


def test_a_missing_database_or_key_is_not_treated_as_a_first_start(tmp_path: Path) -> None:
    with drive_node(tmp_path, 1) as node:
        node.start()
        load = DriveLoad(node.app)
        load.write_some()
        node.stop()
        [store] = node.paths
        unplug(store / "postgres")
        assert "this is not a first start" in node.refusal()
        assert node.command("migrate", check=False).returncode == 1
        unplug(store / "recovery")  # as in the stores of earlier releases
        assert "this is not a first start" in node.refusal()
        assert not (store / "postgres").exists()
        plug_in(store / "postgres", store / "recovery")
        unplug(store / "secrets")
        assert "secret_encryption_key is missing" in node.refusal()
        plug_in(store / "secrets")
        node.start()
        load.check()


@pytest.mark.long
def test_an_unmirrored_database_is_recovered_from_a_snapshot(tmp_path: Path) -> None:
    options = {"METADATA_SNAPSHOT_INTERVAL_SECONDS": "1", "METADATA_SNAPSHOT_TIME_PERCENT": "100"}
    with drive_node(tmp_path, 3, options) as node:
        node.start()
        load, identity = DriveLoad(node.app), node_id(node)
        load.write_some()
        wait_for_snapshot(node.databases)
        node.stop()
        unplug(node.paths[0])
        assert "has every acknowledged write" in node.command("recover", check=False).stderr
        plug_in(node.paths[0])
        node.start(EMBEDDED_DATABASE_MIRRORS="off")
        wait_until(lambda: not list(tmp_path.glob("d*/mirror/*")), "the mirrors are deleted")
        node.stop()
        unplug(node.paths[0])
        assert f"{node.paths[0]} (no such file" in node.command("cluster", "status", check=False).stderr
        wrong_key = ("env", f"ANVIL_SECRET_ENCRYPTION_KEY={os.urandom(32).hex()}", *PRESENT.command("recover"))
        assert subprocess.run(wrong_key, env=node.life.environ, capture_output=True, check=False).returncode == 1
        plug_in(node.paths[0])
        node.start(EMBEDDED_DATABASE_MIRRORS="off", METADATA_SNAPSHOT_INTERVAL_SECONDS="0")
        assert node.primary == node.paths[0], "a recovery that failed has changed nothing"
        node.app.s3().create_bucket(Bucket="later")
        node.stop()

        unplug(node.paths[0])
        assert "run `anvil recover`" in node.refusal()
        node.command("recover")
        plug_in(node.paths[0])
        node.start(EMBEDDED_DATABASE_MIRRORS="off")
        load.check()
        assert (node_id(node), node.console_login_works()) == (identity, True)
        assert node.app.raw("HEAD", "/later").status == 404
        node.stop()

        # The manual's way back to a database that was set aside.
        [newer] = node.paths[0].glob("set-aside/*/postgres")
        (node.primary / "postgres").rename(tmp_path / "recovered")
        newer.rename(node.primary / "postgres")
        node.start()
        assert node.app.raw("HEAD", "/later").status == 200
        node.wait_mirrored(1)


@pytest.mark.long
def test_a_node_with_an_external_database_keeps_its_identity_after_drive_loss(
    databases: Databases, tmp_path: Path
) -> None:
    options = {
        "GLOBAL_DATABASE_URL": databases.global_url,
        "REGIONAL_DATABASE_URL": databases.regional_url,
        "JWT_SECRET": os.urandom(24).hex(),
        "ANVIL_SECRET_ENCRYPTION_KEY": os.urandom(32).hex(),
    }
    with drive_node(tmp_path, 4, options) as node:
        node.start()
        identity, first = node_id(node), node.primary
        destroy(first)
        node.wait_ready(without=[first])
        assert node_id(node) == identity
        node.kill()
        destroy(node.primary)
        node.start()
        assert node_id(node) == identity
        assert node.command("healthcheck").returncode == 0
