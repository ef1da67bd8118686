"""Replication rules and replicas of a release. The first two recorded neither an author nor where replicas are."""

from __future__ import annotations

import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.programs.other_stores import minio_server, program
from tests.support.requests.replication import replicate, rule, status, wait_for, with_markers
from tests.support.waiting import wait_until
from tests.upgrade.stories import story
from tests.upgrade.world import World

ENABLED = {"Status": "Enabled"}


def _create(s3: Any, *buckets: str) -> None:
    for bucket in buckets:
        s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)


def _replicates(world: World, bucket: str) -> bool:
    """Write an object, and return whether the release applies the bucket's rules. The first one only stored them."""
    world.s3.put_object(Bucket=bucket, Key="before", Body=b"same")
    if not status(world.s3, bucket, "before"):
        return False
    wait_for(world.s3, bucket, "COMPLETED", "before")
    return True


def _rules_status(world: World) -> str | None:
    """Return whose permissions the rules run with, or None if the version does not report it."""
    rules: str | None = world.manage("replication_status", "--bucket", "originals").get("rules")
    return rules


@story
def stored_replication_rules_go_on_and_stay_in_their_tenant(world: World) -> Iterator[None]:
    s3 = world.s3
    _create(s3, "originals", "replicas", "abandoning", "abandoned")
    replicate(s3, "originals", rule("replicas"))
    replicate(s3, "abandoning", rule("abandoned"))
    was_applied = _replicates(world, "originals")
    author = _rules_status(world) if was_applied else None
    s3.delete_bucket(Bucket="abandoned")
    world.rest("POST", "/api/v1/tenants/", {"name": "squatter"})
    issued = world.rest("POST", "/api/v1/apps/", {"tenant": "squatter", "name": "root"})
    world.manage(
        "policies_grant", "--tenant-name", "squatter", "--app-name", "root", "--action", "*", "--resource", "*"
    )
    squatter = world.app(issued).s3()
    _create(squatter, "abandoned")
    squatter.put_bucket_acl(Bucket="abandoned", ACL="public-read-write")
    yield
    assert (author or "put them again") in (_rules_status(world) or "")
    if not was_applied:
        replicate(s3, "originals", rule("replicas", ExistingObjectReplication=ENABLED))
    s3.put_object(Bucket="abandoning", Key="secret")
    s3.put_object(Bucket="originals", Key="after")
    s3.put_object_legal_hold(Bucket="originals", Key="before", LegalHold={"Status": "ON"})
    wait_for(s3, "originals", "COMPLETED", "before", "after")
    assert status(s3, "replicas", "after") == "REPLICA"
    assert s3.head_object(Bucket="replicas", Key="before")["ObjectLockLegalHoldStatus"] == "ON"
    wait_for(s3, "abandoning", "FAILED" if was_applied else "", "secret")
    assert "Contents" not in squatter.list_objects_v2(Bucket="abandoned")


@story
def earlier_replicas_at_minio_are_found_and_get_their_holds(world: World) -> Iterator[None]:
    try:
        program("minio")
    except pytest.skip.Exception:
        yield
        raise
    s3 = world.s3
    _create(s3, "offsite", "onsite")
    replicate(s3, "offsite", rule("onsite"))
    if not _replicates(world, "offsite"):
        yield
        pytest.skip("The release has no remotes.")
    with tempfile.TemporaryDirectory() as directory, minio_server(Path(directory)) as minio:
        there = minio.s3()
        _create(there, "copies")
        given = {"url": minio.url, "access_key": minio.access_key, "secret_key": minio.secret_key}
        world.rest("POST", "/api/v1/remotes/", {"tenant": "default", "name": "minio", **given})
        replicate(s3, "offsite", with_markers("arn:minio:replication::minio:copies"))
        first = s3.put_object(Bucket="offsite", Key="a b", Body=b"same")["VersionId"]
        s3.delete_object(Bucket="offsite", Key="a b")
        s3.put_object(Bucket="offsite", Key="a b", Body=b"same")
        wait_for(s3, "offsite", "COMPLETED", "a b")
        s3.put_object_legal_hold(Bucket="offsite", Key="a b", VersionId=first, LegalHold={"Status": "ON"})
        before = there.list_object_versions(Bucket="copies")
        yield
        copies = [{"Bucket": "copies", "Key": "a b", "VersionId": each["VersionId"]} for each in before["Versions"]]

        def holds() -> list[str | None]:
            return [there.head_object(**copy).get("ObjectLockLegalHoldStatus") for copy in copies]

        world.manage("replication_start", "--bucket", "offsite", "--again")
        wait_until(lambda: holds() == [None, "ON"], "the hold arrives at the older replica")
        wait_for(s3, "offsite", "COMPLETED", "a b")
        after = there.list_object_versions(Bucket="copies")
        assert (after["Versions"], after["DeleteMarkers"]) == (before["Versions"], before["DeleteMarkers"])
