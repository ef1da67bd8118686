"""A backup fails if its folder is not mounted, or if its bucket takes files away."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import psycopg
import pytest

from anvil_durability.databases.postgres import REGIONAL_DATABASE
from tests.integration.vault.test_vault_node import embedded_url
from tests.interop.test_backup_key import minio_place
from tests.support.crashes.damaged_node import can_mount
from tests.support.identities import document, name, new_user
from tests.support.node_process import READY_SECONDS, RunningNode, running_node
from tests.support.programs.other_stores import OtherStore, minio
from tests.support.s3_node import App, S3Node
from tests.support.waiting import wait_until

__all__ = ["minio"]


@pytest.fixture(scope="module")
def source(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningNode]:
    with running_node(tmp_path_factory.mktemp("source"), stores=1, workers=1) as node:
        s3 = App(node.url, node.region, node.access_key, node.secret_key).s3()
        s3.create_bucket(Bucket="data")
        s3.put_object(Bucket="data", Key="large", Body=bytes(2 << 20))
        yield node


def backup(node: RunningNode, *arguments: object, key: App | None = None, error: str = "") -> Any:
    """Run a backup command, which must fail with the `error` if one is given. Return its result, if it has one."""
    variables = OtherStore(key.url, key.access_key, key.secret_key, key.region).environment() if key else {}
    done = subprocess.run(
        node.software.command("backup", *map(str, arguments), "--format=json"),
        env={**node.environment, **variables},
        capture_output=True,
        text=True,
        timeout=READY_SECONDS,
        check=False,
    )
    assert (done.returncode, error in done.stderr) == (1 if error else 0, True), done.stderr
    return json.loads(done.stdout or "null")


@contextmanager
def mounted(share: Path, mount_point: Path) -> Iterator[None]:
    subprocess.run(["mount", "--bind", share, mount_point], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", mount_point], check=True)


@pytest.mark.skipif(not can_mount(), reason="needs to mount file systems: run as root")
@pytest.mark.long
def test_nothing_is_written_below_a_missing_mount(source: RunningNode, tmp_path: Path) -> None:
    share, nas = tmp_path / "share", tmp_path / "the nas"
    share.mkdir()
    nas.mkdir()
    with mounted(share, nas):
        first = backup(source, "create", nas / "monday")["backup"]
    for arguments in (("create", nas / "monday"), ("create", nas / "tuesday"), ("schedule", nas / "monday", "--adopt")):
        backup(source, *arguments, error=f"at {nas}, where nothing is mounted")
    assert not list(nas.iterdir())
    with mounted(share, nas):
        assert backup(source, "create", nas / "monday", "--keep=1")["removed"] == [first]
    backup(source, "create", nas / "monday", "--accept-folder")
    backup(source, "create", nas / "tuesday")


@pytest.mark.long
@pytest.mark.skipif(not can_mount(), reason="needs to mount file systems: run as root")
def test_a_backup_fails_if_its_folder_is_unmounted_meanwhile(source: RunningNode, tmp_path: Path) -> None:
    share, nas = tmp_path / "share", tmp_path / "nas"
    share.mkdir()
    nas.mkdir()
    database = embedded_url(Path(source.environment["STORAGE_PATH"]), REGIONAL_DATABASE)
    with ThreadPoolExecutor() as pool, psycopg.connect(database) as blocker:
        blocker.execute("LOCK TABLE vector_item")  # The backup claims the folder, and then waits for its snapshot.
        with mounted(share, nas):
            running = pool.submit(backup, source, "create", nas, error="was unmounted, removed or replaced")
            wait_until(lambda: any(share.glob("*.json")), "the backup has begun")
        blocker.rollback()
        running.result()
    assert not list(nas.iterdir())


@pytest.mark.long
def test_a_folder_that_has_lost_its_scheduled_backups_is_refused(source: RunningNode, tmp_path: Path) -> None:
    place = tmp_path / "place"
    backup(source, "schedule", place)
    wait_until(lambda: backup(source, "schedule")[0]["last_backup"], "the schedule has run")
    place.rename(tmp_path / "elsewhere")
    backup(source, "schedule", place, "--resume", error="and now holds none")
    backup(source, "create", place, error="--accept-folder")
    assert not place.exists()
    backup(source, "schedule", place, "--remove")


def test_a_rule_that_expires_files_fails_the_backup(source: RunningNode, minio: OtherStore, tmp_path: Path) -> None:
    place = minio_place(minio, tmp_path, has_deny=False)
    location = f"s3://{place.bucket}/anvil"

    def set_rules(*rules: dict[str, Any]) -> None:
        enabled = [{"Status": "Enabled", **rule} for rule in rules]
        minio.s3().put_bucket_lifecycle_configuration(Bucket=place.bucket, LifecycleConfiguration={"Rules": enabled})

    set_rules(
        {"Filter": {"Prefix": "anvil-logs/"}, "Expiration": {"Days": 30}},
        {"Filter": {"Prefix": ""}, "NoncurrentVersionExpiration": {"NoncurrentDays": 30}},
        {"Filter": {"Prefix": "anvil/"}, "Expiration": {"ExpiredObjectDeleteMarker": True}},
    )
    backup(source, "create", location, key=place.root)
    set_rules({"ID": "old", "Filter": {"Prefix": "anvil/blobs/"}, "Expiration": {"Days": 30}})
    backup(source, "schedule", location, key=place.root, error="The lifecycle rule 'old' expires or archives")
    # This key may not read the rules, and the backup writes no file that the rule covers.
    result = backup(source, "create", location, "--keep=1", key=place.key, error="rule will expire blobs/")
    assert (result["blobs_written"], result["removed"]) == (0, [])


@pytest.mark.long
def test_archived_files_are_copied_again(source: RunningNode, s3_node: S3Node) -> None:
    s3, bucket = s3_node.main.s3(), name("backups")
    s3.create_bucket(Bucket=bucket)
    actions = ["s3:ListBucket", "s3:GetObject", "s3:PutObject", "s3:DeleteObject"]
    _, key = new_user(s3_node, document({"Effect": "Allow", "Action": actions, "Resource": f"arn:aws:s3:::{bucket}*"}))
    backup(source, "create", f"s3://{bucket}", key=key)
    for app, error in ((key, "has archived 1 files"), (s3_node.main, "")):  # The second key sees that no rule is left.
        [file] = s3.list_objects_v2(Bucket=bucket, Prefix="blobs/")["Contents"]
        s3.copy_object(Bucket=bucket, Key=file["Key"], CopySource=f"{bucket}/{file['Key']}", StorageClass="GLACIER")
        assert backup(source, "create", f"s3://{bucket}", key=app, error=error)["blobs_written"] == 1
        assert s3.list_objects_v2(Bucket=bucket, Prefix="blobs/")["Contents"][0]["StorageClass"] == "STANDARD"


@pytest.mark.long
def test_reused_files_stay_locked_as_long_as_the_backup(source: RunningNode, minio: OtherStore, tmp_path: Path) -> None:
    s3, place = minio.s3(), minio_place(minio, tmp_path)
    location = f"s3://{place.bucket}"

    def lock_for(days: int) -> None:
        rule = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": days}}}
        s3.put_object_lock_configuration(Bucket=place.bucket, ObjectLockConfiguration=rule)

    def locked_days() -> int:
        files = s3.list_objects_v2(Bucket=place.bucket, Prefix="blobs/")["Contents"]
        ends = [s3.head_object(Bucket=place.bucket, Key=each["Key"])["ObjectLockRetainUntilDate"] for each in files]
        return int((min(ends) - datetime.now(UTC)).days)

    lock_for(1)
    backup(source, "create", location, key=place.root)
    lock_for(40)  # To the files, this is the same as a later backup.
    # The manual's key may read retentions, but not set them.
    result = backup(source, "create", location, "--keep=1", key=place.key, error="s3:PutObjectRetention")
    assert (result["blobs_written"], result["removed"]) == (0, [])
    backup(source, "create", location, key=place.root)
    assert 40 <= locked_days() <= 51

    App(source.url, source.region, source.access_key, source.secret_key).raw("PUT", "/data/new", body=bytes(3 << 20))
    backup(source, "create", location, key=place.root)
    assert locked_days() >= 49
    App(source.url, source.region, source.access_key, source.secret_key).raw("DELETE", "/data/new")
