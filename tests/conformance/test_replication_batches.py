"""Keys that are replicated in one batch are each authorized, ordered, locked and counted by themselves."""

from __future__ import annotations

import random
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from dataplane.replication.batch import MAX_KEY_BYTES, MAX_KEY_VERSIONS
from tests.support.bucket_policies import hold_policy, statement
from tests.support.remotes import Remote
from tests.support.requests.replication import replicate, status, wait_for, with_markers
from tests.support.s3_node import S3Node
from tests.support.waiting import wait_until

pytestmark = pytest.mark.slow


def replicate_existing(s3: Any, source: str, destination: str) -> None:
    """Put a rule for existing objects, whose tasks are enqueued together and therefore form one batch."""
    replicate(s3, source, with_markers(destination, ExistingObjectReplication={"Status": "Enabled"}))


def history(s3: Any, bucket: str) -> list[tuple[Any, ...]]:
    listing = s3.list_object_versions(Bucket=bucket, Prefix="open/")
    fields = ("Key", "VersionId", "IsLatest", "ETag", "LastModified")
    return [tuple(map(each.get, fields)) for each in (*listing["Versions"], *listing.get("DeleteMarkers", ()))]


@pytest.mark.parametrize("is_remote", [False, True])
def test_a_mixed_batch(s3_node: S3Node, s3: Any, versioned: str, locked: str, is_remote: bool) -> None:
    retention = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}}
    s3.put_object_lock_configuration(Bucket=locked, ObjectLockConfiguration=retention)
    sizes = [0, 1, 2000, *[MAX_KEY_BYTES] * 5, MAX_KEY_BYTES + 1]
    bodies = {f"open/{number}": random.Random(number).randbytes(size) for number, size in enumerate(sizes)}
    for key in ["open/0"] * MAX_KEY_VERSIONS + ["open/1", "open/2", "overtaken"]:
        s3.put_object(Bucket=versioned, Key=key, Body=b"older")
    s3.delete_object(Bucket=versioned, Key="open/1")
    for key, body in bodies.items():
        s3.put_object(Bucket=versioned, Key=key, Body=body, Metadata={"name": key})
    s3.put_object(Bucket=locked, Key="overtaken", Body=b"newer")

    replicate_existing(s3, versioned, Remote(s3_node, s3_node.main).arn(locked) if is_remote else locked)
    wait_for(s3, versioned, "COMPLETED", "overtaken", *bodies)
    assert history(s3, locked) == history(s3, versioned)
    assert s3.get_object(Bucket=locked, Key="overtaken")["Body"].read() == b"newer"
    for key, body in bodies.items():
        replica = s3.get_object(Bucket=locked, Key=key)
        assert (replica["Body"].read(), replica["Metadata"]) == (body, {"name": key})
        assert (replica["ReplicationStatus"], replica["ObjectLockMode"]) == ("REPLICA", "GOVERNANCE")


def test_a_deny_applies_to_its_own_keys(s3_node: S3Node, s3: Any, versioned: str, target: str) -> None:
    replicate(s3, versioned, with_markers(target))
    hold_policy(s3_node, versioned, statement(versioned, "s3:GetObjectVersionForReplication", "/hid*", Effect="Deny"))
    hold_policy(s3_node, target, statement(target, "s3:ReplicateObject", "/shut*", Effect="Deny"))
    keys = [f"{prefix}/{number}" for number in range(8) for prefix in ("open", "hidden", "shut")]
    with ThreadPoolExecutor(8) as pool:  # Concurrent writes reach the queue together.
        list(pool.map(lambda key: s3.put_object(Bucket=versioned, Key=key, Body=b"text"), keys))
    for key in keys:
        wait_for(s3, versioned, "COMPLETED" if key.startswith("open") else "FAILED", key)
    assert [each["Key"] for each in s3.list_objects_v2(Bucket=target)["Contents"]] == keys[::3]


def test_a_batch_stops_at_the_quota(s3_node: S3Node, s3: Any, versioned: str, target: str) -> None:
    s3_node.manage("buckets_set_quota", "--bucket", target, "--objects", "5")
    keys = [str(number) for number in range(12)]
    for key in keys:
        s3.put_object(Bucket=versioned, Key=key, Body=b"text")
    replicate_existing(s3, versioned, target)
    expected = ["COMPLETED"] * 5 + ["FAILED"] * 7
    wait_until(lambda: sorted(status(s3, versioned, key) for key in keys) == expected, "five keys are replicated")
    assert s3.list_objects_v2(Bucket=target)["KeyCount"] == 5
