"""Tiers work under AWS's class names, and neither another tenant nor an import changes what is on them."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.crashes.drive_node import DriveNode, drive_node
from tests.support.metadata import rows
from tests.support.programs.mc_admin import McAdmin
from tests.support.programs.other_stores import OtherStore, minio
from tests.support.remote_tiers import BODIES, OPTIONS, Tier, is_remote, is_restored, read_all, rest, transition
from tests.support.s3_node import App
from tests.support.waiting import wait_until

__all__ = ["minio"]

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DriveNode]:
    with drive_node(tmp_path_factory.mktemp("tiers"), 3, OPTIONS) as started:
        started.start()
        yield started


def test_a_tier_with_an_aws_name_takes_mc_rules_and_restores(
    node: DriveNode, minio: OtherStore, tmp_path: Path
) -> None:
    s3, mc = node.app.s3(), McAdmin(node.app, tmp_path, "ilm")
    s3.create_bucket(Bucket="named")
    s3.put_object(Bucket="named", Key="named", Body=BODIES["large"])
    rule = ("rule", "add", "s/named", "--transition-days", "0", "--transition-tier", "GLACIER_IR")
    assert "<Days>" in mc.run(*rule)
    Tier(node, minio, "GLACIER_IR").create()
    assert "rule added" in mc.run(*rule)
    wait_until(lambda: is_remote(node, "named"), "the object is on the tier")
    s3.restore_object(Bucket="named", Key="named", RestoreRequest={"Days": 1})
    wait_until(lambda: is_restored(s3, "named", "named"), "the object is restored")
    assert not is_remote(node, "named")


def test_copies_by_another_tenant_leave_their_source_on_its_tier(node: DriveNode, minio: OtherStore) -> None:
    s3, tier = node.app.s3(), Tier(node, minio).create()
    s3.create_bucket(Bucket="public")
    rest(node, "PATCH", "buckets/public/", public_read=True)
    s3.put_object(Bucket="public", Key="source", Body=BODIES["large"], StorageClass=tier.name)
    rest(node, "POST", "tenants/", name="other")
    issued = rest(node, "POST", "apps/", tenant="other", name="reader").json()
    rest(node, "POST", "grants/", app=issued["app_id"], action="*", resource="*")
    other = App(node.app.url, node.app.region, issued["client_id"], issued["client_secret"]).s3()
    wait_until(lambda: is_remote(node, "source"), "the object is on the tier")
    other.create_bucket(Bucket="copies")
    other.copy_object(Bucket="copies", Key="copy", CopySource="public/source", StorageClass="REDUCED_REDUNDANCY")
    upload = other.create_multipart_upload(Bucket="copies", Key="part")["UploadId"]
    other.upload_part_copy(Bucket="copies", Key="part", UploadId=upload, PartNumber=1, CopySource="public/source")
    assert not rows(node.databases.regional_url, "SELECT FROM blob WHERE refs > 1")
    assert is_remote(node, "source")
    assert read_all(other, "copies") == {"copy": BODIES["large"]}


def test_a_later_import_keeps_a_rule_for_a_tier_of_the_target(
    node: DriveNode, minio: OtherStore, tmp_path: Path
) -> None:
    app, tier = node.app, Tier(node, minio).create()
    source, s3, bucket = minio.s3(), app.s3(), f"{tier.bucket}-source"
    target = OtherStore(app.url, app.access_key, app.secret_key)
    environment = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), **target.environment()}

    def anvil(*arguments: str) -> subprocess.CompletedProcess[str]:
        command = [Path(sys.executable).with_name("anvil"), *arguments]
        return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120, check=False)

    source.create_bucket(Bucket=bucket)
    anvil("alias", "set", "old", minio.url, minio.access_key, minio.secret_key).check_returncode()
    anvil("import", "s3", f"old:{bucket}").check_returncode()
    transition(s3, bucket, tier.name)
    before = s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"]
    expiry = {"Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Days": 9}}
    source.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [expiry]})
    assert "a setting of its own" in anvil("import", "s3", f"old:{bucket}").stderr
    assert s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"] == before
