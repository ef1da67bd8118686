"""PutBucketReplication, and that what is written then arrives."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from dataplane.metadata.records.version_ids import derived_id, id_timestamp, new_id
from tests.support.bucket_policies import hold_policy, statement
from tests.support.requests.replication import ROLE, replicate, rule, status
from tests.support.s3_node import S3Node, refusal
from tests.support.waiting import wait_until


def test_an_object_is_replicated_with_its_metadata_tags_and_version_id(s3: Any, versioned: str, target: str) -> None:
    s3.put_object(Bucket=versioned, Key="before", Body=b"old")
    replicate(s3, versioned, rule(target))
    body = bytes(300_000)
    put = s3.put_object(
        Bucket=versioned, Key="ä/1", Body=body, ContentType="text/x", Metadata={"who": "me"}, Tagging="colour=red"
    )
    assert status(s3, versioned, "ä/1") in ("PENDING", "COMPLETED")
    wait_until(lambda: status(s3, versioned, "ä/1") == "COMPLETED", "the object to be replicated")
    found = s3.get_object(Bucket=target, Key="ä/1")
    assert found["Body"].read() == body
    assert (found["ContentType"], found["Metadata"], found["TagCount"]) == ("text/x", {"who": "me"}, 1)
    assert (found["ETag"], found["VersionId"]) == (put["ETag"], put["VersionId"])
    assert found["ReplicationStatus"] == "REPLICA"
    assert status(s3, versioned, "before") == ""
    assert status(s3, target, "before") == "404"


def test_rules_choose_by_prefix_and_tags(s3: Any, versioned: str, target: str) -> None:
    both = {"And": {"Prefix": "a/", "Tags": [{"Key": "colour", "Value": "red"}]}}
    replicate(s3, versioned, rule(target, Filter=both))
    for key, colour in (("a/blue", "blue"), ("b/red", "red"), ("a/red", "red")):
        s3.put_object(Bucket=versioned, Key=key, Tagging=f"colour={colour}")
    wait_until(lambda: status(s3, versioned, "a/red") == "COMPLETED", "the object to be replicated")
    assert [status(s3, versioned, key) for key in ("a/blue", "b/red")] == ["", ""]
    assert [each["Key"] for each in s3.list_objects_v2(Bucket=target)["Contents"]] == ["a/red"]


@pytest.mark.parametrize("markers", ["Enabled", "Disabled"])
def test_delete_markers_are_replicated_only_if_enabled(s3: Any, versioned: str, target: str, markers: str) -> None:
    replicate(s3, versioned, rule(target, DeleteMarkerReplication={"Status": markers}))
    s3.put_object(Bucket=versioned, Key="a")
    s3.delete_object(Bucket=versioned, Key="a")
    s3.put_object(Bucket=versioned, Key="a", Body=b"again")
    s3.delete_object(Bucket=versioned, Key="a")
    s3.put_object(Bucket=versioned, Key="b")
    wait_until(lambda: status(s3, versioned, "b") == "COMPLETED", "the last object to be replicated")

    def history(bucket: str) -> list[str]:
        found = s3.list_object_versions(Bucket=bucket, Prefix="a")
        return sorted(each["VersionId"] for kind in kinds for each in found.get(kind, ()))

    kinds = ("Versions", "DeleteMarkers") if markers == "Enabled" else ("Versions",)
    wait_until(lambda: history(target) == history(versioned), "all versions to be there")
    assert status(s3, target, "a") == ("404" if markers == "Enabled" else "REPLICA")


def test_two_buckets_replicate_to_each_other(s3: Any, versioned: str, target: str) -> None:
    replicate(s3, versioned, rule(target))
    replicate(s3, target, rule(versioned))
    s3.put_object(Bucket=versioned, Key="here")
    s3.put_object(Bucket=target, Key="there")
    wait_until(
        lambda: (status(s3, versioned, "here"), status(s3, target, "there")) == ("COMPLETED", "COMPLETED"),
        "both to be replicated",
    )
    assert (status(s3, target, "here"), status(s3, versioned, "there")) == ("REPLICA", "REPLICA")
    for bucket in (versioned, target):
        assert [each["Key"] for each in s3.list_object_versions(Bucket=bucket)["Versions"]] == ["here", "there"]


def test_a_failed_replication_is_reported_and_retried(s3: Any, versioned: str, target: str) -> None:
    replicate(s3, versioned, rule(target))
    s3.put_bucket_versioning(Bucket=target, VersioningConfiguration={"Status": "Suspended"})
    s3.put_object(Bucket=versioned, Key="a")
    wait_until(lambda: status(s3, versioned, "a") == "FAILED", "the failure to be shown")
    s3.put_bucket_versioning(Bucket=target, VersioningConfiguration={"Status": "Enabled"})
    wait_until(lambda: status(s3, versioned, "a") == "COMPLETED", "the object to be replicated")


@pytest.mark.slow
def test_existing_objects_and_tag_changes_are_replicated(s3_node: S3Node, s3: Any, bucket: str, target: str) -> None:
    s3.put_object(Bucket=bucket, Key="a", Body=b"without an id")
    s3.put_object(Bucket=bucket, Key="b", Body=b"without an id")
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    s3.put_object(Bucket=bucket, Key="a", Body=b"with one")
    replicate(s3, bucket, rule(target, ExistingObjectReplication={"Status": "Enabled"}))
    wait_until(lambda: {status(s3, bucket, key) for key in "ab"} == {"COMPLETED"}, "existing objects to be replicated")
    found = s3.list_object_versions(Bucket=target)["Versions"]
    assert [(each["Key"], each["Size"]) for each in found] == [("a", 8), ("a", 13), ("b", 13)]

    def tags() -> list[Any]:
        return [s3.get_object_tagging(Bucket=target, Key=key)["TagSet"] for key in "ab"]

    colour = [{"Key": "colour", "Value": "red"}]
    for key in "ab":
        s3.put_object_tagging(Bucket=bucket, Key=key, Tagging={"TagSet": colour})
    wait_until(lambda: tags() == [colour, colour], "tags to be replicated")
    s3.delete_object_tagging(Bucket=bucket, Key="b")
    wait_until(lambda: tags() == [colour, []], "their removal to be replicated")

    s3.delete_object(Bucket=target, Key="b", VersionId=found[2]["VersionId"])
    assert s3_node.manage("replication_start", "--bucket", bucket, "--again")["bucket"] == bucket
    wait_until(lambda: status(s3, target, "b") == "REPLICA", "what was lost to be copied again")
    done = {"keys_waiting": 0, "keys_failed": 0}
    wait_until(lambda: s3_node.manage("replication_status", "--bucket", bucket).items() >= done.items(), "the end")


def test_replicas_are_ordered_by_their_source_timestamp(s3_node: S3Node, s3: Any, versioned: str) -> None:
    """As another cluster sends it, which may come late."""

    def replicate_as(version_id: str, method: str = "PUT") -> int:
        headers = {"x-anvil-replica-of": version_id}
        return s3_node.main.raw(method, f"/{versioned}/a", headers=headers, body=b"old" * (method == "PUT")).status

    first = s3.put_object(Bucket=versioned, Key="a", Body=b"first")["VersionId"]
    written = id_timestamp(first)
    assert written is not None
    later = s3.put_object(Bucket=versioned, Key="a", Body=b"later")["VersionId"]
    older, oldest, between = (new_id(written + timedelta(microseconds=each)) for each in (-5, -9, 1))
    assert [replicate_as(each) for each in (older, oldest, older)] == [200, 200, 412]
    assert replicate_as(between, "DELETE") == 204
    found = s3.list_object_versions(Bucket=versioned)
    assert [each["VersionId"] for each in found["Versions"]] == [later, first, older, oldest]
    assert [(each["VersionId"], each["IsLatest"]) for each in found["DeleteMarkers"]] == [(between, False)]
    for version_id in (later, between, first):
        s3.delete_object(Bucket=versioned, Key="a", VersionId=version_id)
    assert s3.get_object(Bucket=versioned, Key="a")["VersionId"] == older
    assert replicate_as(new_id(datetime.now(UTC) + timedelta(hours=1))) == 403
    assert replicate_as("nonsense") == 400
    hold_policy(s3_node, versioned, statement(versioned, "s3:ReplicateDelete", Effect="Deny"))
    assert replicate_as(between, "DELETE") == 403


def test_legacy_prefix_rules_may_share_a_destination_unless_they_overlap(s3: Any, versioned: str, target: str) -> None:
    def configuration(*prefixes: str) -> dict[str, Any]:
        destination = {"Bucket": f"arn:aws:s3:::{target}"}
        rules = [{"Status": "Enabled", "Prefix": prefix, "Destination": destination} for prefix in prefixes]
        return {"Bucket": versioned, "ReplicationConfiguration": {"Role": ROLE, "Rules": rules}}

    assert refusal(s3.put_bucket_replication, **configuration("a/b/", "b/", "a/")) == (400, "InvalidRequest")
    s3.put_bucket_replication(**configuration("a/", "b/"))
    for key in ("a/1", "b/1", "c/1"):
        s3.put_object(Bucket=versioned, Key=key)
    assert [bool(status(s3, versioned, key)) for key in ("a/1", "b/1", "c/1")] == [True, True, False]


def test_the_checksum_that_a_replica_announces_is_verified(s3_node: S3Node, s3: Any, versioned: str) -> None:
    upload = s3.create_multipart_upload(Bucket=versioned, Key="a")["UploadId"]
    etag = s3.upload_part(Bucket=versioned, Key="a", UploadId=upload, PartNumber=1, Body=b"x")["ETag"]
    body = (
        f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
    )

    def complete(checksum: str) -> str:
        headers = {"x-anvil-replica-of": new_id(datetime.now(UTC)), "x-anvil-replica-checksum": checksum}
        return s3_node.main.raw(
            "POST", f"/{versioned}/a", f"uploadId={upload}", headers=headers, body=body.encode()
        ).code

    assert [complete(each) for each in ("nonsense", "crc32:AAAAAA==", "crc32:jNwWgw==")] == [
        "InvalidRequest",
        "BadDigest",
        "",
    ]
    assert s3.head_object(Bucket=versioned, Key="a", ChecksumMode="ENABLED")["ChecksumCRC32"] == "jNwWgw=="


def test_invalid_replication_configurations_are_refused(s3: Any, bucket: str, versioned: str, target: str) -> None:
    def refused(source: str, *rules: dict[str, Any]) -> tuple[int, str]:
        given = {"Role": ROLE, "Rules": list(rules)}
        return refusal(s3.put_bucket_replication, Bucket=source, ReplicationConfiguration=given)

    invalid = (400, "InvalidRequest")
    assert refused(bucket, rule(target)) == invalid
    assert refused(versioned, rule(bucket)) == invalid
    assert refused(versioned, rule("nobody-has-this-bucket")) == invalid
    assert refused(versioned, rule("b", Destination={"Bucket": "arn:minio:replication::nobody:photos"})) == invalid
    assert refused(versioned, rule("b", Destination={"Bucket": "photos"})) == (400, "InvalidArgument")
    assert refused(versioned, rule(versioned)) == invalid
    assert refused(versioned, rule(target), rule(target, ID="b")) == invalid
    tag = {"Tag": {"Key": "a", "Value": "b"}}
    assert refused(versioned, rule(target, Filter=tag, DeleteMarkerReplication={"Status": "Enabled"})) == invalid
    replicate(s3, versioned, rule(target))
    suspended = {"Status": "Suspended"}
    assert refusal(s3.put_bucket_versioning, Bucket=versioned, VersioningConfiguration=suspended) == (
        409,
        "InvalidBucketState",
    )


def test_an_ordinary_writer_cannot_choose_the_date_of_a_version(s3_node: S3Node, s3: Any, versioned: str) -> None:
    old = {"x-anvil-replica-of": derived_id(datetime(2020, 1, 1, tzinfo=UTC), "a")}
    writer = s3_node.add_app("default", ("object:write", f"{versioned}/*"), ("object:import", f"{versioned}/copies/*"))
    assert writer.raw("PUT", f"/{versioned}/copies/a", headers=old, body=b"x").status == 200
    refused = writer.raw("PUT", f"/{versioned}/a", headers=old, body=b"x")
    assert (refused.status, b"object:import" in refused.body) == (403, True)
    assert [found["Key"] for found in s3.list_object_versions(Bucket=versioned)["Versions"]] == ["copies/a"]


@pytest.mark.parametrize("digits", [20, 5000])
def test_a_huge_priority_is_rejected(s3_node: S3Node, versioned: str, target: str, digits: int) -> None:
    document = (
        f"<ReplicationConfiguration><Role>{ROLE}</Role><Rule><Priority>{'0' * 12}{'9' * digits}</Priority>"
        "<Status>Enabled</Status><Filter/><DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication>"
        f"<Destination><Bucket>arn:aws:s3:::{target}</Bucket></Destination></Rule></ReplicationConfiguration>"
    )
    reply = s3_node.main.raw("PUT", f"/{versioned}", "replication", body=document.encode())
    assert (reply.status, reply.code) == (400, "MalformedXML")
