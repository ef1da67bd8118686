"""Replication runs with the rights of whoever put the rules, goes only where they were put for, and shows failures."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import psycopg
import pytest
from botocore.exceptions import ClientError

from anvil_durability.databases.postgres import REGIONAL_DATABASE, running_socket_dir, socket_url
from dataplane.metadata.database.tables import TASK
from dataplane.metadata.records.version_ids import id_timestamp
from tests.conformance.test_imported_versions import header as import_header
from tests.support.bucket_policies import hold_policy, statement
from tests.support.identities import allow, document, new_user, settles
from tests.support.remotes import Remote
from tests.support.requests.replication import is_public, replicate, rule, status, wait_for, with_markers
from tests.support.s3_node import S3Node
from tests.support.waiting import wait_until

pytestmark = pytest.mark.slow

ENABLED = {"Status": "Enabled"}


def keys(s3: Any, bucket: str) -> list[str]:
    return [each["Key"] for each in s3.list_objects_v2(Bucket=bucket).get("Contents", ())]


def test_a_recreated_bucket_or_remote_does_not_inherit_replication(
    s3_node: S3Node, s3: Any, versioned: str, target: str, locked: str
) -> None:
    stranger, remote, far = s3_node.other.s3(), Remote(s3_node, s3_node.main), f"far-{target}"
    s3.create_bucket(Bucket=far)
    replicate(s3, versioned, rule(target))
    replicate(s3, locked, with_markers(remote.arn(far)))
    s3.delete_bucket(Bucket=target)
    stranger.create_bucket(Bucket=target)
    stranger.put_bucket_versioning(Bucket=target, VersioningConfiguration=ENABLED)
    stranger.put_bucket_acl(Bucket=target, ACL="public-read-write")
    remote.delete()
    Remote(s3_node, s3_node.main, remote.name)
    for source in (versioned, locked):
        s3.put_object(Bucket=source, Key="secret")
    for source in (versioned, locked):
        wait_for(s3, source, "FAILED", "secret")
    assert (keys(stranger, target), keys(s3, far)) == ([], [])

    replicate(s3, locked, with_markers(remote.arn(far)))
    wait_for(s3, locked, "COMPLETED", "secret")
    assert keys(s3, far) == ["secret"]


def test_a_bucket_of_another_tenant_needs_a_remote(s3_node: S3Node, s3: Any, versioned: str) -> None:
    other, theirs = s3_node.other.s3(), f"their-{versioned}"
    other.create_bucket(Bucket=theirs)
    other.put_bucket_versioning(Bucket=theirs, VersioningConfiguration=ENABLED)
    with pytest.raises(ClientError, match=r"AccessDenied.*belongs to another tenant.*remotes create"):
        replicate(s3, versioned, rule(theirs))
    replicate(s3, versioned, with_markers(Remote(s3_node, s3_node.other).arn(theirs)))
    s3.put_object(Bucket=versioned, Key="shared", Body=b"text")
    wait_for(s3, versioned, "COMPLETED", "shared")
    assert other.get_object(Bucket=theirs, Key="shared")["Body"].read() == b"text"


def test_rights_are_checked_for_each_copy(s3_node: S3Node, s3: Any, versioned: str, target: str) -> None:
    actions = ("s3:PutReplicationConfiguration", "s3:GetObjectVersionForReplication", "s3:Replicate*", "s3:ListBucket")
    name, author = new_user(s3_node, document(allow(*actions)))
    settles(author, "GET", f"/{versioned}", 200)
    replicate(author.s3(), versioned, with_markers(target))
    s3.put_object(Bucket=target, Key="theirs")
    hold_policy(
        s3_node,
        target,
        statement(target, "s3:ReplicateObject", "/closed/*", Effect="Deny"),
        statement(target, ["s3:ReplicateDelete", "s3:ReplicateTags", "s3:PutObjectAcl"], Effect="Deny"),
    )
    hold_policy(s3_node, versioned, statement(versioned, "s3:GetObjectVersionForReplication", "/hid*", Effect="Deny"))
    s3.delete_object(Bucket=versioned, Key="theirs")
    s3.put_object(Bucket=versioned, Key="theirs", Body=b"after the marker")
    for key in ("closed/a", "hidden", "open"):
        s3.put_object(Bucket=versioned, Key=key, ACL="public-read", Tagging="a=b")
    wait_for(s3, versioned, "COMPLETED", "open", "theirs")
    wait_for(s3, versioned, "FAILED", "closed/a", "hidden")
    assert keys(s3, target) == ["open", "theirs"]
    assert (is_public(s3, target, "open"), s3.get_object_tagging(Bucket=target, Key="open")["TagSet"]) == (False, [])
    assert "DeleteMarkers" not in s3.list_object_versions(Bucket=target)

    iam = s3_node.main.client("iam")
    for policy in iam.list_user_policies(UserName=name)["PolicyNames"]:
        iam.delete_user_policy(UserName=name, PolicyName=policy)
    settles(author, "GET", f"/{versioned}", 403)
    s3.put_object(Bucket=versioned, Key="revoked")
    wait_for(s3, versioned, "FAILED", "revoked")


def test_the_destinations_settings_apply_and_the_status_says_what_is_missing(
    s3_node: S3Node, s3: Any, versioned: str, target: str, key: dict[str, Any]
) -> None:
    default = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": key["arn"]}}
    s3.put_bucket_encryption(Bucket=target, ServerSideEncryptionConfiguration={"Rules": [default]})
    s3.put_public_access_block(Bucket=target, PublicAccessBlockConfiguration={"BlockPublicAcls": True})
    hold_policy(s3_node, versioned, statement(versioned, "s3:PutObject", "/guest-*"))
    replicate(s3, versioned, with_markers(target))
    hold_policy(s3_node, target, statement(target, "s3:ReplicateDelete", Effect="Deny"))
    s3.delete_object(Bucket=versioned, Key="public")
    s3.put_object(Bucket=versioned, Key="public", Body=b"text", ACL="public-read")
    s3.put_object(Bucket=versioned, Key="sealed", ServerSideEncryption="aws:kms", SSEKMSKeyId=key["arn"])
    s3_node.other.s3().put_object(Bucket=versioned, Key="guest-offer", Body=b"secret")
    assert status(s3, versioned, "sealed") == "FAILED"
    wait_for(s3, versioned, "COMPLETED", "public")
    wait_for(s3_node.other.s3(), versioned, "FAILED", "guest-offer")
    replica = s3.get_object(Bucket=target, Key="public")
    assert (replica["SSEKMSKeyId"], replica["Body"].read()) == (key["arn"], b"text")
    assert not is_public(s3, target, "public")
    assert keys(s3, target) == ["public"]

    problems = s3_node.manage("replication_status", "--bucket", versioned, "--problems")
    assert [(each["key"], each["status"]) for each in problems] == [
        ("guest-offer", "FAILED"),
        ("public", "COMPLETED"),
        ("public", "FAILED"),
        ("sealed", "FAILED"),
    ]
    for problem, cause in zip(
        problems, ("another tenant", "BlockPublicAcls", "s3:ReplicateDelete", "SSE-KMS"), strict=True
    ):
        assert cause in problem["reason"]
    assert "guest-offer" not in "".join(line for line in s3_node.process.log.read_text().splitlines() if "Task" in line)


def test_a_paused_remote_holds_back_only_its_own_replicas(
    s3_node: S3Node, s3: Any, versioned: str, target: str, locked: str
) -> None:
    remote = Remote(s3_node, s3_node.main)
    replicate(s3, versioned, with_markers(remote.arn(locked)), rule(target))
    remote.update(paused=True)
    s3.put_object(Bucket=versioned, Key="a")
    wait_for(s3, target, "REPLICA", "a")
    shown = s3_node.manage("replication_status", "--bucket", versioned)
    assert (shown["paused_remotes"], shown["keys_waiting"], shown["versions_failed"]) == ([remote.name], 1, 0)
    assert (status(s3, versioned, "a"), keys(s3, locked)) == ("PENDING", [])
    remote.update(paused=False)
    wait_for(s3, versioned, "COMPLETED", "a")
    assert keys(s3, locked) == ["a"]


def test_replication_cannot_bypass_a_deny_or_expose_other_objects(
    s3_node: S3Node, s3: Any, versioned: str, target: str, locked: str
) -> None:
    copies = f"copies-{target}"
    s3.create_bucket(Bucket=copies, ObjectLockEnabledForBucket=True)
    s3.put_object(Bucket=copies, Key="secret", Body=b"secret")
    author = {"AWS": s3_node.main.client("sts").get_caller_identity()["Arn"]}
    days = {"NumericGreaterThan": {"s3:object-lock-remaining-retention-days": "10"}}
    hold_policy(
        s3_node,
        copies,
        statement(copies, "s3:PutObject", "/read-only", Effect="Deny"),
        statement(copies, "s3:PutObject", "/denied", Effect="Deny", Principal=author),
        statement(copies, "s3:PutObjectRetention", Effect="Deny", Condition=days),
        statement(copies, "s3:PutObjectLegalHold", Effect="Deny"),
    )
    hold_policy(s3_node, versioned, statement(versioned, "s3:GetObject", "/unread", Effect="Deny", Principal=author))
    for source in (versioned, locked):
        replicate(s3, source, rule(copies))
    taken = s3.put_object(Bucket=locked, Key="taken", Body=b"x")["VersionId"]
    for key in ("unread", "read-only", "denied"):
        s3.put_object(Bucket=versioned, Key=key)
    for key, target_key in (("spy", "secret"), ("link", "read-only")):
        s3.put_object(Bucket=versioned, Key=key, Metadata={"anvil-link": target_key})
    for key, length in (("short", 1), ("long", 99)):
        until = datetime.now(UTC) + timedelta(days=length)
        s3.put_object(Bucket=locked, Key=key, ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate=until)
    s3.put_object(Bucket=locked, Key="held", ObjectLockLegalHoldStatus="ON")
    wait_for(s3, locked, "COMPLETED", "taken", "short")
    replicate(s3, target, rule(copies, ExistingObjectReplication=ENABLED))
    same_id = import_header(taken, id_timestamp(taken)) | {"x-amz-acl": "public-read"}
    assert s3_node.main.raw("PUT", f"/{target}/taken", headers=same_id, body=b"x").status == 200
    wait_for(s3, target, "FAILED", "taken")
    wait_for(s3, locked, "FAILED", "long", "held")
    wait_for(s3, versioned, "FAILED", "denied")
    problems = ("replication_status", "--bucket", versioned, "--problems")
    wait_until(lambda: "spy" in [each["key"] for each in s3_node.manage(*problems)], "the link to fail")
    wait_for(s3, copies, "REPLICA", "read-only", "link")
    assert keys(s3, copies) == ["link", "read-only", "secret", "short", "taken"]
    assert not is_public(s3, copies, "taken")
    assert s3.head_object(Bucket=copies, Key="link")["Metadata"] == {"anvil-link": "read-only"}


def test_a_link_fails_until_its_target_is_replicated(s3_node: S3Node, s3: Any, versioned: str, target: str) -> None:
    s3.put_object(Bucket=versioned, Key="original", Body=b"content")
    replicate(s3, versioned, rule(target))
    s3.put_object(Bucket=versioned, Key="alias", Metadata={"anvil-link": "original"})

    def problems() -> Any:
        return s3_node.manage("replication_status", "--bucket", versioned, "--problems")

    [problem] = wait_until(problems, "the link to be reported")
    assert (problem["status"], "link" in problem["reason"], keys(s3, target)) == ("FAILED", True, [])
    replicate(s3, versioned, rule(target, ExistingObjectReplication=ENABLED))
    wait_for(s3, target, "REPLICA", "original", "alias")
    assert s3.get_object(Bucket=target, Key="alias")["Body"].read() == b"content"


def test_start_does_not_wait_for_the_next_retry(s3_node: S3Node, s3: Any, versioned: str, target: str) -> None:
    replicate(s3, versioned, rule(target))
    s3.put_bucket_versioning(Bucket=target, VersioningConfiguration={"Status": "Suspended"})
    s3.put_object(Bucket=versioned, Key=versioned)
    wait_for(s3, versioned, "FAILED", versioned)
    socket_dir = running_socket_dir(s3_node.process.storage[0] / "postgres")
    assert socket_dir is not None
    postpone = f"UPDATE {TASK} SET due = now() + interval '1 day' WHERE key LIKE %s AND holder IS NULL"
    with psycopg.connect(socket_url(socket_dir, REGIONAL_DATABASE), autocommit=True) as database:
        wait_until(lambda: database.execute(postpone, [f"%/{versioned}"]).rowcount, "the task waits for its retry")
    s3.put_bucket_versioning(Bucket=target, VersioningConfiguration=ENABLED)
    s3_node.manage("replication_start", "--bucket", versioned)
    wait_for(s3, versioned, "COMPLETED", versioned)


def test_a_writer_neither_publishes_nor_locks_through_a_rule(s3_node: S3Node, s3: Any, locked: str) -> None:
    target = f"copy-{locked}"
    s3.create_bucket(Bucket=target, ObjectLockEnabledForBucket=True)
    author = s3_node.add_app("default", ("*", locked), ("*", f"{locked}/*"), ("object:write", f"{target}/*"))
    replicate(author.s3(), locked, rule(target))
    until = datetime.now(UTC) + timedelta(hours=1)
    s3.put_object(Bucket=locked, Key="public", ACL="public-read")
    s3.put_object(Bucket=locked, Key="retained", ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate=until)
    wait_for(s3, locked, "COMPLETED", "public")
    wait_for(s3, locked, "FAILED", "retained")
    assert keys(s3, target) == ["public"]
    assert s3_node.nobody.raw("GET", f"/{target}/public").status == 403
