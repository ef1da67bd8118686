"""`anvil backup restore --bucket` writes into a cluster that is in use, and respects the rules of the bucket."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from tests.integration.node.conftest import Node
from tests.support.backup_places import flip
from tests.support.first_app import app_of
from tests.support.requests.replication import replicate, rule, wait_for
from tests.support.s3_node import App
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.slow]

CUSTOMER = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
VERSIONED = {"VersioningConfiguration": {"Status": "Enabled"}}
DAMAGED = b"d" * 300_000
"""The largest content in the backup."""


@dataclass(frozen=True)
class Saved:
    """A node, and one backup of the buckets that the tests use."""

    node: Node
    s3: Any
    place: Path

    def manage(self, *arguments: str) -> Any:
        return json.loads(self.node.command(*arguments, "--format", "json").stdout)

    def restore(self, bucket: str, *options: str, status: int = 0) -> tuple[Any, str]:
        """Return the summary, if there is one, and the messages."""
        arguments = ("backup_restore", str(self.place), "--bucket", bucket, *options, "--format", "json")
        done = self.node.command(*arguments, check=False)
        assert done.returncode == status, done.stderr
        return json.loads(done.stdout or "null"), done.stderr

    def versions(self, bucket: str) -> list[tuple[str, str, str, bool]]:
        found = self.s3.list_object_versions(Bucket=bucket).get("Versions", [])
        return [(each["Key"], each["VersionId"], each["ETag"], each["IsLatest"]) for each in found]

    def empty(self, bucket: str) -> None:
        for key, version_id, _, _ in self.versions(bucket):
            self.s3.delete_object(Bucket=bucket, Key=key, VersionId=version_id)


def fill(s3: Any) -> None:
    for name in ("deleted", "reused", "tightened"):
        s3.create_bucket(Bucket=name)
    for number in range(40):
        s3.put_object(Bucket="deleted", Key=f"old/{number}", Body=bytes([number]) * (70_000 if number % 8 else 7))
    s3.put_bucket_versioning(Bucket="deleted", **VERSIONED)
    s3.put_object(Bucket="deleted", Key="old/0", Body=b"a second version")
    s3.put_object(Bucket="deleted", Key="secret", Body=b"secret", **CUSTOMER)
    s3.put_object(Bucket="deleted", Key="kms", Body=b"kms", ServerSideEncryption="aws:kms")
    upload = s3.create_multipart_upload(Bucket="deleted", Key="parts")["UploadId"]
    part = s3.upload_part(Bucket="deleted", Key="parts", UploadId=upload, PartNumber=1, Body=b"p" * 100_000)
    parts = {"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}
    s3.complete_multipart_upload(Bucket="deleted", Key="parts", UploadId=upload, MultipartUpload=parts)

    s3.put_bucket_versioning(Bucket="reused", **VERSIONED)
    s3.put_object(Bucket="reused", Key="plain", Body=b"plain")
    s3.put_object(Bucket="reused", Key="damaged", Body=DAMAGED)
    s3.put_object(Bucket="reused", Key="sealed", Body=b"outdated")
    s3.put_object(Bucket="reused", Key="sealed", Body=b"secret", **CUSTOMER)

    s3.create_bucket(Bucket="attacked")
    s3.put_bucket_versioning(Bucket="attacked", **VERSIONED)
    for key in ("hidden", "purged", "ransomed", "trimmed", "trimmed", "untouched"):
        s3.put_object(Bucket="attacked", Key=key, Body=b"precious")

    s3.put_object(Bucket="tightened", Key="public", Body=b"public", ACL="public-read")
    s3.put_object(Bucket="tightened", Key="rewritten", Body=b"old")
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    s3.put_object(Bucket="locked", Key="held", Body=b"held", ObjectLockLegalHoldStatus="ON")

    for name in ("replicated", "replicas", "second", "second-replicas"):
        s3.create_bucket(Bucket=name)
        s3.put_bucket_versioning(Bucket=name, **VERSIONED)
    replicate(s3, "replicated", rule("replicas"))
    s3.put_object(Bucket="replicated", Key="k", Body=b"twice")
    wait_for(s3, "replicated", "COMPLETED", "k")


def fill_with_grants(s3: Any) -> None:
    for name in ("ignoring", "enforcing"):
        s3.create_bucket(Bucket=name)
        s3.put_object(Bucket=name, Key=name, Body=b"private", ACL="public-read")
    s3.put_public_access_block(Bucket="ignoring", PublicAccessBlockConfiguration={"IgnorePublicAcls": True})
    enforced = {"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]}
    s3.put_bucket_ownership_controls(Bucket="enforcing", OwnershipControls=enforced)

    for name in ("granting", "logs"):
        s3.create_bucket(Bucket=name)
    s3.put_bucket_acl(Bucket="granting", GrantRead='id="gone"')
    s3.put_object(Bucket="granting", Key="shared", Body=b"x", GrantRead='id="gone"')
    statement = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::granting/*"}
    policy = {"Version": "2012-10-17", "Statement": [{**statement, "Principal": {"AWS": "arn:aws:iam::gone:user/a"}}]}
    s3.put_bucket_policy(Bucket="granting", Policy=json.dumps(policy))
    logging = {"LoggingEnabled": {"TargetBucket": "logs", "TargetPrefix": ""}}
    s3.put_bucket_logging(Bucket="granting", BucketLoggingStatus=logging)


@pytest.fixture(scope="module")
def saved(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Saved]:
    folder = tmp_path_factory.mktemp("bucket-restore")
    node = Node(folder / "data", {"WORKERS": "1", "DELETE_GRACE_SECONDS": "0"})
    try:
        node.wait_ready()
        s3 = node.s3()
        fill(s3)
        node.command("tenants_create", "--name", "gone")
        node.command("buckets_create", "--bucket", "of-gone", "--tenant-name", "gone")
        fill_with_grants(s3)
        s3.put_object(Bucket="ignoring", Key="reserved", Body=b"x")
        node.change_regional_rows("UPDATE object_version SET key = '_anvil/x' WHERE key = 'reserved'")
        node.command("access_give", "--bucket", "deleted/tax returns", "--new-user", "bea", "--access", "read-write")
        node.command("access_give", "--bucket", "deleted", "--group", "staff")
        node.command("backup_create", str(folder / "backups"))
        yield Saved(node, s3, folder / "backups")
    finally:
        node.kill()


def test_a_deleted_bucket_comes_back_with_its_versions(saved: Saved) -> None:
    s3, before = saved.s3, saved.versions("deleted")
    saved.empty("deleted")
    s3.delete_bucket(Bucket="deleted")

    summary, messages = saved.restore("deleted")
    assert summary["keys"] == 43
    assert "anvil admin access give 'deleted/tax returns/' --user=bea --access=read-write\n" in messages
    assert "anvil admin access give deleted/ --group=staff --access=read\n" in messages
    assert saved.manage("access_list") == []
    wait_until(lambda: owner(saved).raw("HEAD", "/deleted").status == 200, "the node knows the bucket")
    assert saved.versions("deleted") == before
    assert s3.get_object(Bucket="deleted", Key="parts")["Body"].read() == b"p" * 100_000
    assert s3.get_object(Bucket="deleted", Key="kms")["Body"].read() == b"kms"
    assert s3.get_object(Bucket="deleted", Key="secret", **CUSTOMER)["Body"].read() == b"secret"
    assert s3.get_bucket_versioning(Bucket="deleted")["Status"] == "Enabled"
    assert saved.manage("verify", "--read")["totals"]["lost"] == 0
    entries = saved.manage("audit_list", "--action", "backup.restore_bucket")
    assert "deleted" in [entry["target"] for entry in entries]


@pytest.mark.parametrize(("bucket", "copies"), [("replicated", "replicas"), ("second", "second-replicas")])
def test_restored_versions_are_replicated(saved: Saved, bucket: str, copies: str) -> None:
    replicate(saved.s3, bucket, rule(copies))
    saved.empty(bucket)
    saved.empty(copies)
    saved.restore("replicated", "--into", bucket)
    wait_for(saved.s3, bucket, "COMPLETED", "k")
    assert saved.versions(copies) == saved.versions(bucket)


def test_a_command_that_finds_nothing_says_why(saved: Saved) -> None:
    saved.s3.delete_object(Bucket="locked", Key="held")
    summary, said = saved.restore("locked")
    assert (summary["keys"], summary["behind_delete_marker"], "an earlier TIME" in said) == (0, 1, True)
    missing = saved.node.command("backup_list", str(saved.place / "missing"), check=False)
    assert (missing.returncode, "There is no folder" in missing.stderr) == (1, True)


def test_versions_that_stay_lost_are_named(saved: Saved) -> None:
    s3, before = saved.s3, saved.versions("attacked")
    lost = [each for each in before if each[0] in ("purged", "ransomed") or not each[3]]
    for key, version_id, _, _ in lost:
        s3.delete_object(Bucket="attacked", Key=key, VersionId=version_id)
    s3.put_object(Bucket="attacked", Key="ransomed", Body=b"pay")
    for key in ("hidden", "purged"):
        s3.delete_object(Bucket="attacked", Key=key)

    summary, said = saved.restore("attacked", status=1)
    assert (summary["superseded"], summary["behind_delete_marker"], "--into" in said) == (3, 1, True)
    for key, version_id, _, _ in lost:
        assert f"{key!r} (version {version_id}) is not restored" in said
    s3.create_bucket(Bucket="rescued")
    s3.put_bucket_versioning(Bucket="rescued", **VERSIONED)
    for _ in range(2):
        saved.restore("attacked", "--into", "rescued")
        assert saved.versions("rescued") == before


def owner(saved: Saved) -> App:
    given = saved.node.credentials
    return app_of(
        saved.node, {"client_id": given["AWS_ACCESS_KEY_ID"], "client_secret": given["AWS_SECRET_ACCESS_KEY"]}
    )


def test_a_reused_name_is_not_the_same_bucket(saved: Saved) -> None:
    s3 = saved.s3
    saved.empty("reused")
    s3.delete_bucket(Bucket="reused")
    s3.create_bucket(Bucket="reused")
    assert "--into reused" in saved.restore("reused", status=1)[1]
    assert "need versioning" in saved.restore("reused", "--into", "reused", status=1)[1]
    s3.put_bucket_versioning(Bucket="reused", **VERSIONED)
    assert "are locked" in saved.restore("locked", "--into", "reused", status=1)[1]
    assert saved.versions("reused") == []

    file = max(saved.place.glob("blobs/*/*"), key=lambda each: each.stat().st_size)
    wait_until(lambda: not any(saved.node.storage.glob(f"shards/**/{file.name}*")), "the deleted content is gone")
    flip(file)
    summary, said = saved.restore("reused", "--into", "reused", status=1)
    assert (summary["keys"], summary["left_out"], [key for key, *_ in saved.versions("reused")]) == (1, 3, ["plain"])
    for reason in ("SSE-C and SSE-KMS bind it", "the current version is left out", f"{file.name} has changed"):
        assert reason in said


def test_objects_never_go_to_another_tenant(saved: Saved) -> None:
    assert "belongs to the tenant 'gone'" in saved.restore("locked", "--into", "of-gone", status=1)[1]
    saved.manage("buckets_delete", "--bucket", "of-gone")
    saved.manage("tenants_delete", "--name", "gone")
    saved.manage("tenants_create", "--name", "gone", "--inherit-access")
    assert "--allow-recreated-tenant" in saved.restore("of-gone", status=1)[1]
    saved.restore("of-gone", "--allow-recreated-tenant")

    # The names in the grants and in the logging configuration of this bucket would mean the new tenant.
    saved.empty("granting")
    for name in ("granting", "logs"):
        saved.s3.delete_bucket(Bucket=name)
    saved.manage("buckets_create", "--bucket", "logs", "--tenant-name", "gone")
    _, said = saved.restore("granting")
    assert "'shared' loses the rights of a tenant that is gone" in said
    assert "gone:user/(deleted)/a" in saved.s3.get_bucket_policy(Bucket="granting")["Policy"]
    for acl in (saved.s3.get_bucket_acl(Bucket="granting"), saved.s3.get_object_acl(Bucket="granting", Key="shared")):
        assert "gone" not in [grant["Grantee"]["ID"] for grant in acl["Grants"]]
    assert "Set the logging configuration again" in said


def test_dormant_grants_and_reserved_keys_do_not_reach_another_bucket(saved: Saved) -> None:
    saved.s3.create_bucket(Bucket="plain")
    assert saved.restore("enforcing", "--into", "plain")[0]["made_private"] == 1
    summary, said = saved.restore("ignoring", "--into", "plain", status=1)
    assert (summary["keys"], summary["made_private"], summary["left_out"]) == (1, 1, 1)
    assert "'_anvil/x' is left out: its key is reserved" in said
    for key in ("enforcing", "ignoring"):
        assert App(saved.node.description["api_url"], "").raw("GET", f"/plain/{key}").status == 403
        assert saved.s3.get_object(Bucket="plain", Key=key)["Body"].read() == b"private"


def test_rules_that_were_tightened_since_the_backup_hold(saved: Saved) -> None:
    s3, named = saved.s3, {"Bucket": "tightened"}
    s3.delete_object(**named, Key="public")
    s3.put_object(**named, Key="rewritten", Body=b"new")
    s3.put_public_access_block(**named, PublicAccessBlockConfiguration={"BlockPublicAcls": True})
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms"}}
    s3.put_bucket_encryption(**named, ServerSideEncryptionConfiguration={"Rules": [rule]})
    assert "not encrypted with aws:kms" in saved.restore("tightened", status=1)[1]
    saved.manage("buckets_set_quota", "--bucket", "tightened", "--objects", "1")
    assert "The quota of the bucket" in saved.restore("tightened", "--ignore-new-defaults", status=1)[1]
    saved.manage("buckets_set_quota", "--bucket", "tightened", "--objects", "2")

    summary, said = saved.restore("tightened", "--ignore-new-defaults", status=1)
    assert (summary["keys"], summary["made_private"], "'rewritten' is not restored" in said) == (1, 1, True)
    assert App(saved.node.description["api_url"], "").raw("GET", "/tightened/public").status == 403
    assert [s3.get_object(**named, Key=key)["Body"].read() for key in ("public", "rewritten")] == [b"public", b"new"]
    # The restored object counts towards the quota.
    wait_until(lambda: owner(saved).raw("PUT", "/tightened/third", body=b"x").code == "QuotaExceeded", "it is full")


def test_a_new_default_retention_is_neither_skipped_nor_added_unasked(saved: Saved) -> None:
    s3 = saved.s3
    s3.create_bucket(Bucket="retaining", ObjectLockEnabledForBucket=True)
    rule = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Years": 7}}}
    s3.put_object_lock_configuration(Bucket="retaining", ObjectLockConfiguration=rule)
    assert "have no retention" in saved.restore("locked", "--into", "retaining", status=1)[1]
    saved.restore("locked", "--into", "retaining", "--ignore-new-defaults")
    head = s3.head_object(Bucket="retaining", Key="held")
    assert (head["ObjectLockLegalHoldStatus"], head.get("ObjectLockMode")) == ("ON", None)
