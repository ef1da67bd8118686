"""Replicas keep what protects their originals: in the region, at another Anvil and at MinIO."""

from __future__ import annotations

import io
import tarfile
import uuid
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from tests.support.programs.faulty_proxy import Fault, faulty_proxy
from tests.support.programs.other_stores import OtherStore, minio
from tests.support.remotes import Remote
from tests.support.requests.replication import is_public, replicate, status, wait_for, with_markers
from tests.support.s3_node import S3Node, refusal
from tests.support.waiting import wait_until

__all__ = ["minio"]
pytestmark = pytest.mark.slow

PART = bytes(5 << 20)
RED = [{"Key": "colour", "Value": "red"}]


@dataclass(frozen=True)
class ReplicaDestination:
    kind: str
    s3: Any
    remote: Remote | None

    def bucket(self, *, lock: bool = True) -> str:
        name = f"copies-{uuid.uuid4().hex}"
        self.s3.create_bucket(Bucket=name, ObjectLockEnabledForBucket=lock)
        self.s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
        return name

    def rule(self, bucket: str, **given: Any) -> dict[str, Any]:
        return with_markers(bucket if self.remote is None else self.remote.arn(bucket), **given)

    def versions(self, bucket: str, key: str) -> list[dict[str, Any]]:
        return list(self.s3.list_object_versions(Bucket=bucket, Prefix=key).get("Versions", ()))


@pytest.fixture(scope="module")
def place(request: pytest.FixtureRequest, s3_node: S3Node) -> ReplicaDestination:
    if request.param == "region":
        return ReplicaDestination("region", s3_node.main.s3(), None)
    store = s3_node.other if request.param == "anvil" else request.getfixturevalue("minio")
    return ReplicaDestination(request.param, store.s3(), Remote(s3_node, store))


everywhere = pytest.mark.parametrize("place", ["region", "anvil", "minio"], indirect=True)
at_remotes = pytest.mark.parametrize("place", ["anvil", "minio"], indirect=True)


@everywhere
def test_later_changes_reach_the_replica_of_their_version(s3: Any, locked: str, place: ReplicaDestination) -> None:
    copies, there = place.bucket(), place.s3
    replicate(s3, locked, place.rule(copies))
    soon = datetime.now(UTC).replace(microsecond=0) + timedelta(hours=1)
    late = soon + timedelta(days=30)
    old = {"Bucket": locked, "Key": "held", "VersionId": s3.put_object(Bucket=locked, Key="held")["VersionId"]}
    s3.put_object(Bucket=locked, Key="held")
    s3.put_object(Bucket=locked, Key="kept", ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate=soon)
    s3.put_object(Bucket=locked, Key="public", ACL="public-read")
    s3.put_object(Bucket=locked, Key="undeleted")
    marker = s3.delete_object(Bucket=locked, Key="undeleted")["VersionId"]
    wait_for(s3, locked, "COMPLETED", "held", "kept", "public")
    wait_for(there, copies, "404", "undeleted")
    assert is_public(there, copies, "public") == (place.kind != "minio")
    newer_copy, old_copy = (
        {"Bucket": copies, "Key": "held", "VersionId": each["VersionId"]} for each in place.versions(copies, "held")
    )

    s3.put_object_legal_hold(**old, LegalHold={"Status": "ON"})
    s3.put_object_tagging(**old, Tagging={"TagSet": RED})
    s3.put_object_retention(Bucket=locked, Key="kept", Retention={"Mode": "GOVERNANCE", "RetainUntilDate": late})
    s3.put_object_acl(Bucket=locked, Key="public", ACL="private")
    s3.delete_object(Bucket=locked, Key="undeleted", VersionId=marker)
    # COMPLETED is never stale, so no wait for the destination is needed.
    wait_for(s3, locked, "COMPLETED", "kept", "public")
    wait_for(s3, locked, "COMPLETED", "held", VersionId=old["VersionId"])
    assert there.head_object(Bucket=copies, Key="kept")["ObjectLockRetainUntilDate"] == late
    assert not is_public(there, copies, "public")
    assert refusal(there.delete_object, **old_copy)[0] in (400, 403)
    assert [there.get_object_tagging(**each)["TagSet"] for each in (old_copy, newer_copy)] == [RED, []]
    wait_for(s3, locked, "FAILED", "undeleted")

    s3.put_object_legal_hold(**old, LegalHold={"Status": "OFF"})
    shorter = {"Mode": "GOVERNANCE", "RetainUntilDate": soon}
    s3.put_object_retention(Bucket=locked, Key="kept", Retention=shorter, BypassGovernanceRetention=True)
    s3.put_object(Bucket=locked, Key="undeleted", Body=b"again")
    wait_for(s3, locked, "COMPLETED", "kept", "undeleted")
    wait_for(s3, locked, "COMPLETED", "held", VersionId=old["VersionId"])
    assert there.head_object(Bucket=copies, Key="kept")["ObjectLockRetainUntilDate"] == late
    there.delete_object(**old_copy)
    assert [len(place.versions(copies, key)) for key in ("held", "kept", "public", "undeleted")] == [1, 1, 1, 2]


@pytest.mark.parametrize("place", ["region", "minio"], indirect=True)
def test_a_locked_version_fails_without_object_lock_and_holds_back_nothing(
    s3_node: S3Node, s3: Any, locked: str, place: ReplicaDestination
) -> None:
    plain, with_lock = place.bucket(lock=False), place.bucket()
    replicate(s3, locked, place.rule(plain), place.rule(with_lock))
    held = s3.put_object(Bucket=locked, Key="a", Body=b"held", ObjectLockLegalHoldStatus="ON")["VersionId"]
    s3.put_object(Bucket=locked, Key="a", Body=b"newer one")
    wait_for(s3, locked, "COMPLETED", "a")
    assert status(s3, locked, "a", VersionId=held) == "FAILED"
    assert [each["Size"] for each in place.versions(plain, "a")] == [9]
    log = s3_node.process.log
    wait_until(lambda: log.read_text().count(f"bucket '{locked}' failed") >= 2, "a retry", pause_seconds=0.1)
    assert [each["Size"] for each in place.versions(plain, "a")] == [9]

    s3.put_object_legal_hold(Bucket=locked, Key="a", VersionId=held, LegalHold={"Status": "OFF"})
    wait_for(s3, locked, "COMPLETED", "a", VersionId=held)
    wait_for(s3, locked, "COMPLETED", "a")
    assert [each["Size"] for each in place.versions(with_lock, "a")] == [9, 4]
    # MinIO orders versions by arrival, so the newer one had to be sent again.
    assert [each["Size"] for each in place.versions(plain, "a")] == ([9, 4, 9] if place.kind == "minio" else [9, 4])


@at_remotes
def test_metadata_is_no_command_and_copies_in_parts_arrive(s3: Any, versioned: str, place: ReplicaDestination) -> None:
    copies, there = place.bucket(lock=False), place.s3
    there.put_object(Bucket=copies, Key="ledger", Body=b"true")
    replicate(s3, versioned, place.rule(copies))
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as packing:
        packing.addfile(tarfile.TarInfo("ledger"))
    s3.put_object(Bucket=versioned, Key="tar", Body=archive.getvalue())
    # Anvil stores this value as plain metadata. MinIO acts on any value that contains "true".
    command = {"MetadataDirective": "REPLACE", "Metadata": {"snowball-auto-extract": "untrue"}}
    s3.copy_object(Bucket=versioned, Key="unpack", CopySource=f"{versioned}/tar", **command)
    s3.put_object(Bucket=versioned, Key="spy", Metadata={"anvil-link": "ledger"})
    s3.put_object(Bucket=versioned, Key="link", Metadata={"anvil-link": "tar"})
    upload = {"Bucket": versioned, "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload, ChecksumAlgorithm="SHA256")["UploadId"]
    parts = [
        {"PartNumber": n, "ETag": s3.upload_part(**upload, PartNumber=n, Body=body, ChecksumAlgorithm="SHA256")["ETag"]}
        for n, body in ((1, PART), (2, b"end"))
    ]
    etag = s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})["ETag"]
    for algorithm in ("SHA256", "CRC32", "CRC64NVME"):
        s3.copy_object(Bucket=versioned, Key=algorithm, CopySource=f"{versioned}/parts", ChecksumAlgorithm=algorithm)
    wait_for(s3, versioned, "COMPLETED", "unpack", "parts", "SHA256", "CRC32", "CRC64NVME")
    wait_for(there, copies, "REPLICA" if place.kind == "anvil" else "", "tar", "link")

    assert there.get_object(Bucket=copies, Key="ledger")["Body"].read() == b"true"
    unpack, link = (there.get_object(Bucket=copies, Key=key) for key in ("unpack", "link"))
    assert unpack["Body"].read() == archive.getvalue()
    assert {name.lower() for name in unpack["Metadata"]} == {"anvil-inert-snowball-auto-extract"}
    assert place.versions(copies, "spy") == []
    assert link["Body"].read() == (archive.getvalue() if place.kind == "anvil" else b"")
    for key in ("parts", "SHA256", "CRC32", "CRC64NVME"):
        copy = there.head_object(Bucket=copies, Key=key, ChecksumMode="ENABLED")
        assert (copy["ETag"], copy["ContentLength"]) == (etag, len(PART) + 3)
        if place.kind == "anvil":
            original = s3.head_object(Bucket=versioned, Key=key, ChecksumMode="ENABLED")
            assert _checksums(copy) == _checksums(original)


def test_a_failed_request_does_not_restart_the_upload_of_a_replica(
    s3_node: S3Node, s3: Any, versioned: str, minio: OtherStore
) -> None:
    with faulty_proxy(minio.url) as proxy:
        place = ReplicaDestination("minio", minio.s3(), Remote(s3_node, replace(minio, url=proxy.url)))
        copies, upload = place.bucket(lock=False), {"Bucket": versioned, "Key": "parts"}
        replicate(s3, versioned, place.rule(copies))
        for fault in (Fault.RESET, Fault.SLOW_DOWN, Fault.LOST_RESPONSE):
            proxy.fail(fault, times=1, only=lambda request: "partNumber=2" in request.target)
        upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
        parts = [
            {"PartNumber": n, "ETag": s3.upload_part(**upload, PartNumber=n, Body=body)["ETag"]}
            for n, body in ((1, PART), (2, b"end"))
        ]
        s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
        wait_for(s3, versioned, "COMPLETED", "parts")
    assert place.s3.get_object(Bucket=copies, Key="parts")["Body"].read() == PART + b"end"
    assert (len(proxy.faults), sum("partNumber=1" in request.target for request in proxy.requests)) == (3, 1)


def _checksums(head: dict[str, Any]) -> dict[str, str]:
    return {name: value for name, value in head.items() if name.startswith("Checksum")}


@pytest.mark.parametrize("place", ["minio"], indirect=True)
def test_starting_again_copies_only_what_is_missing(
    s3_node: S3Node, s3: Any, versioned: str, place: ReplicaDestination
) -> None:
    copies = place.bucket(lock=False)
    replicate(s3, versioned, place.rule(copies))
    for key in ("deleted", "whole", "whole", "lost", "deleted"):
        s3.put_object(Bucket=versioned, Key=key, Body=b"x")
        if key == "deleted":
            s3.delete_object(Bucket=versioned, Key=key)
    s3.put_object(Bucket=versioned, Key="deleted", Body=b"back", ACL="public-read")
    wait_for(s3, versioned, "COMPLETED", "whole", "lost", "deleted")

    def listed() -> dict[str, str]:
        found = place.s3.list_object_versions(Bucket=copies)
        return {each["VersionId"]: each["Key"] for each in found["Versions"] + found["DeleteMarkers"]}

    [lost] = place.versions(copies, "lost")
    place.s3.delete_object(Bucket=copies, Key="lost", VersionId=lost["VersionId"])
    before = listed()
    s3_node.manage("replication_start", "--bucket", versioned, "--again")
    wait_for(place.s3, copies, "", "lost")
    wait_for(s3, versioned, "COMPLETED", "whole", "lost", "deleted")
    after = listed()
    assert [after[each] for each in after.keys() ^ before.keys()] == ["lost"]
    [problem] = s3_node.manage("replication_status", "--bucket", versioned, "--problems")
    assert (problem["key"], problem["status"], "ACL" in problem["reason"]) == ("deleted", "COMPLETED", True)
