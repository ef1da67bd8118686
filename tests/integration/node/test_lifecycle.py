"""A node carries out the rules that its clients put, while they go on writing."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any

import pytest

from tests.integration.node.conftest import Node
from tests.support.programs.user_commands import Anvil, anvil, read_files
from tests.support.s3_node import refusal
from tests.support.waiting import next_second, wait_until

pytestmark = pytest.mark.slow

__all__ = ["anvil"]


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    """A node whose days last a second."""
    node = Node(tmp_path_factory.mktemp("rules") / "data", {"LIFECYCLE_DAY_SECONDS": "1"})
    try:
        node.wait_ready()
        yield node
    finally:
        node.kill()


@pytest.fixture(scope="module")
def s3(node: Node) -> Any:
    return node.s3()


def keys(s3: Any, bucket: str, kind: str) -> list[str]:
    return [row["Key"] for row in s3.list_object_versions(Bucket=bucket).get(kind, [])]


def test_rules_are_carried_out(s3: Any) -> None:
    s3.create_bucket(Bucket="rules")
    s3.put_bucket_versioning(Bucket="rules", VersioningConfiguration={"Status": "Enabled"})
    expiring = {"Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Days": 1}}
    past = {"Status": "Enabled", "Filter": {}, "NoncurrentVersionExpiration": {"NoncurrentDays": 1}}
    aborting = {"Status": "Enabled", "Filter": {}, "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 1}}
    s3.put_object(Bucket="rules", Key="tmp/large", Body=b"x" * 200_000)
    s3.put_object(Bucket="rules", Key="kept", Body=b"old")
    s3.put_object(Bucket="rules", Key="kept", Body=b"new")
    s3.create_multipart_upload(Bucket="rules", Key="begun")
    s3.put_bucket_lifecycle_configuration(Bucket="rules", LifecycleConfiguration={"Rules": [expiring, past, aborting]})
    wait_until(lambda: keys(s3, "rules", "Versions") == ["kept"], "what was due is gone")
    wait_until(lambda: not keys(s3, "rules", "DeleteMarkers"), "the marker that hides nothing is gone too")
    wait_until(lambda: "Uploads" not in s3.list_multipart_uploads(Bucket="rules"), "the upload is aborted")
    assert s3.get_object(Bucket="rules", Key="kept")["Body"].read() == b"new"


def test_locked_versions_outlive_every_rule(s3: Any) -> None:
    """Only a marker is put on top of them."""
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    until = datetime(2098, 1, 1, tzinfo=UTC)
    locks: dict[str, dict[str, Any]] = {
        "compliance": {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": until},
        "governance": {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": until},
        "hold": {"ObjectLockLegalHoldStatus": "ON"},
    }
    kept = {}
    for key, lock in locks.items():
        for body in (b"past", b"current"):
            reply = s3.put_object(Bucket="locked", Key=key, Body=body, **lock)
            kept[key, reply["VersionId"]] = body
    rule = {
        "Status": "Enabled",
        "Filter": {},
        "Expiration": {"Days": 1},
        "NoncurrentVersionExpiration": {"NoncurrentDays": 1},
    }
    s3.put_bucket_lifecycle_configuration(Bucket="locked", LifecycleConfiguration={"Rules": [rule]})
    wait_until(lambda: sorted(keys(s3, "locked", "DeleteMarkers")) == sorted(locks), "all that was current is hidden")
    for key in ("a", "z"):  # due after all that is locked, and looked at before it and after it
        s3.put_object(Bucket="locked", Key=key, Body=b"free")
    wait_until(lambda: not {"a", "z"} & set(keys(s3, "locked", "Versions")), "what is not locked is gone")
    assert sorted(keys(s3, "locked", "Versions")) == sorted(key for key, _ in kept)
    for (key, version), body in kept.items():
        assert s3.get_object(Bucket="locked", Key=key, VersionId=version)["Body"].read() == body
    assert refusal(s3.delete_bucket, Bucket="locked") == (409, "BucketNotEmpty")


@pytest.mark.parametrize("removes_markers", [False, True])
def test_an_expired_past_is_not_guessed(node: Node, s3: Any, anvil: Anvil, removes_markers: bool) -> None:
    bucket = f"past-{removes_markers:d}"
    s3.create_bucket(Bucket=bucket)
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for key in ("f/deleted", "f/replaced", "f/same", "kept/replaced"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"old")
    then, after = (moment.isoformat() for moment in next_second())
    for key in ("f/replaced", "kept/new", "kept/replaced"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"new")
    s3.delete_object(Bucket=bucket, Key="f/deleted")
    rule = {"Status": "Enabled", "Filter": {"Prefix": "f/"}, "NoncurrentVersionExpiration": {"NoncurrentDays": 1}}
    rule |= {"Expiration": {"ExpiredObjectDeleteMarker": True}} if removes_markers else {}
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})
    wait_until(lambda: keys(s3, bucket, "Versions")[:2] == ["f/replaced", "f/same"], "the old versions are gone")
    wait_until(lambda: bool(keys(s3, bucket, "DeleteMarkers")) != removes_markers, "the marker is gone")
    anvil.set(**node.credentials | {"AWS_ENDPOINT_URL": node.description["api_url"]})

    root = f"s3://{bucket}/"
    deleted = f"{bucket}: objects of that time may be missing" if removes_markers else f"{root}f/deleted: its state"
    assert deleted in anvil("undelete", root, "--since", after, "--yes").errors
    for command in (("ls", "-r", root, "--at"), ("cp", "-r", root, "out", "--at"), ("rewind", root, "--yes", "--to")):
        result = anvil(*command, then)
        assert result.status == 1
        assert f"{root}f/replaced: its state at that time is unknown" in result.errors
        assert deleted in result.errors
    assert read_files("out") == {"f/same": "old", "kept/replaced": "old"}
    assert "is unknown" in anvil("cat", f"{root}f/replaced", "--at", then).errors
    anvil.succeeds("cp", "-r", root, "now")
    assert read_files("now") == {"f/replaced": "new", "f/same": "old", "kept/replaced": "old"}
    anvil.succeeds("rewind", f"{root}kept/", "--to", then)
