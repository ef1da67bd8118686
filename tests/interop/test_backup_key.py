"""With the manual's policy, a key can make and prune backups on Anvil and MinIO, but cannot destroy them."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from anvil.s3.client import ObjectPath
from anvil_durability.backup.targets.deletion_probe import find_deletion_risk
from anvil_durability.backup.targets.locations import open_store
from control.backup_destination import BackupDestination
from tests.support.identities import document, name, new_user
from tests.support.manual.policies import printed_policy
from tests.support.node_process import READY_SECONDS, RunningNode, running_node
from tests.support.programs.mc_admin import McAdmin
from tests.support.programs.other_stores import OtherStore, garage, minio
from tests.support.s3_node import App, S3Node, refusal
from tests.support.waiting import wait_until

__all__ = ["garage", "minio"]


@dataclass(frozen=True)
class Place:
    root: App
    key: App
    bucket: str

    def versions(self) -> set[tuple[str, str]]:
        listed = self.root.s3().list_object_versions(Bucket=self.bucket)
        return {(each["Key"], each["VersionId"]) for each in listed.get("Versions", ())}

    def risk(self, app: App) -> str:
        store = open_store(BackupDestination("", self.bucket, "", app.url, app.region, app.access_key, app.secret_key))
        try:
            return find_deletion_risk(store, ObjectPath(self.bucket, "anvil/")) or ""
        finally:
            store.connection.close_all()


def manual_policy(bucket: str) -> str:
    return printed_policy("operate/protect-your-data.md", "s3:DeleteObjectVersion", {"BUCKET": bucket})


def minio_place(minio: OtherStore, folder: Path, *, has_lock: bool = True, has_deny: bool = True) -> Place:
    root, bucket = App(minio.url, minio.region, minio.access_key, minio.secret_key), name("backups")
    minio.s3().create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=has_lock)
    policy, admin = manual_policy(bucket), McAdmin(root, folder)
    (folder / "policy").write_text(policy if has_deny else document(json.loads(policy)["Statement"][0]))
    admin.run("user", "add", "s", bucket, "backup-secret")
    admin.run("policy", "create", "s", bucket, str(folder / "policy"))
    admin.run("policy", "attach", "s", bucket, "--user", bucket)
    return Place(root, App(minio.url, minio.region, bucket, "backup-secret"), bucket)


@pytest.fixture(params=["anvil", "minio"])
def place(request: pytest.FixtureRequest, s3_node: S3Node, tmp_path: Path) -> Place:
    if request.param == "minio":
        return minio_place(request.getfixturevalue("minio"), tmp_path)
    s3, bucket = s3_node.main.s3(), name("backups")
    s3.create_bucket(Bucket=bucket)
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    return Place(s3_node.main, new_user(s3_node, manual_policy(bucket))[1], bucket)


@pytest.fixture(scope="module")
def source(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningNode]:
    with running_node(tmp_path_factory.mktemp("source"), stores=1, workers=1) as node:
        s3 = App(node.url, node.region, node.access_key, node.secret_key).s3()
        s3.create_bucket(Bucket="data")
        s3.put_object(Bucket="data", Key="needs-a-multipart-upload", Body=bytes(17 << 20))
        yield node


def backup(node: RunningNode, app: App, *arguments: str) -> subprocess.CompletedProcess[str]:
    variables = OtherStore(app.url, app.access_key, app.secret_key, app.region).environment()
    result = subprocess.run(
        node.software.command("backup", *arguments, "--format=json"),
        env={**node.environment, **variables},
        capture_output=True,
        text=True,
        timeout=READY_SECONDS,
        check=False,
    )
    assert result.returncode == 0, result.stderr
    return result


@pytest.mark.long
def test_the_key_makes_and_prunes_backups_but_destroys_no_version(
    source: RunningNode, place: Place, tmp_path: Path
) -> None:
    location, bucket, s3 = f"s3://{place.bucket}/anvil", place.bucket, place.key.s3()
    assert "Warning" not in backup(source, place.key, "schedule", location).stderr
    wait_until(lambda: any(key.endswith("manifest.json") for key, _ in place.versions()), "the schedule has run")
    warning = backup(source, place.root, "schedule", location).stderr
    assert "can destroy the backups" in warning and "s3:DeleteObjectVersion" in warning
    backup(source, place.key, "schedule", location, "--remove")
    assert json.loads(backup(source, place.key, "create", location, "--keep=1").stdout)["removed"]
    upload = {"Bucket": bucket, "Key": "aborted"}
    s3.abort_multipart_upload(**upload, UploadId=s3.create_multipart_upload(**upload)["UploadId"])

    before = place.versions()
    key, version = min(before)
    rule = {"Status": "Enabled", "Filter": {}, "NoncurrentVersionExpiration": {"NoncurrentDays": 1}}
    forbidden: dict[str, dict[str, Any]] = {
        "delete_object": {"Key": key, "VersionId": version},
        "put_bucket_versioning": {"VersioningConfiguration": {"Status": "Suspended"}},
        "put_bucket_lifecycle_configuration": {"LifecycleConfiguration": {"Rules": [rule]}},
        "put_bucket_policy": {"Policy": document()},
        "delete_bucket": {},
    }
    for operation, arguments in forbidden.items():
        assert refusal(getattr(s3, operation), Bucket=bucket, **arguments) == (403, "AccessDenied"), operation
    s3.put_object(Bucket=bucket, Key=key, Body=b"overwritten")
    mc = McAdmin(place.key, tmp_path, "rm")
    mc.run("--recursive", "--versions", "--force", f"s/{bucket}/anvil")
    for target in ("anvil", key):
        mc.run("--purge", "--force", f"s/{bucket}/{target}")
    assert place.versions() >= before


def test_a_minio_bucket_needs_versioning_and_object_lock(minio: OtherStore, tmp_path: Path) -> None:
    place = minio_place(minio, tmp_path, has_lock=False)
    assert "keeps no versions" in place.risk(place.key)
    minio.s3().put_bucket_versioning(Bucket=place.bucket, VersioningConfiguration={"Status": "Enabled"})
    kept = minio.s3().put_object(Bucket=place.bucket, Key="anvil/kept")["VersionId"]
    assert "has object lock enabled" in place.risk(place.key)
    assert place.versions() == {("anvil/kept", kept)}


def test_a_version_id_does_not_prove_that_versions_are_kept(garage: OtherStore) -> None:
    root, bucket = App(garage.url, garage.region, garage.access_key, garage.secret_key), name("backups")
    garage.s3().create_bucket(Bucket=bucket)
    assert garage.s3().put_object(Bucket=bucket, Key="other")["VersionId"]
    assert "keeps no versions" in Place(root, root, bucket).risk(root)


def test_a_retention_does_not_hide_a_missing_deny(minio: OtherStore, tmp_path: Path) -> None:
    place = minio_place(minio, tmp_path, has_deny=False)
    assert "may delete versions" in place.risk(place.key)
    assert not place.versions()
    McAdmin(place.root, tmp_path, "retention").run("set", "--default", "compliance", "1d", f"s/{place.bucket}")
    assert "may delete versions" in place.risk(place.key)
    assert len(place.versions()) == 1
    assert not minio.s3().list_objects_v2(Bucket=place.bucket)["KeyCount"]
