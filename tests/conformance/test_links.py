"""Links: objects that are read through to another one, with the permission to read that one."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

import pytest
from botocore.exceptions import ClientError

from tests.support.s3_node import S3Node, refusal
from tests.support.waiting import wait_until

BODY = b"0123456789" * 100_000


def link(s3: Any, bucket: str, key: str, target: str) -> Any:
    return s3.put_object(Bucket=bucket, Key=key, Metadata={"anvil-link": target})


def test_the_target_is_read(s3: Any, bucket: str) -> None:
    put = s3.put_object(Bucket=bucket, Key="2026/a ä", Body=BODY, ContentType="text/plain", Metadata={"by": "ann"})
    link(s3, bucket, "latest", "2026/a%20%C3%A4")
    named = {"Bucket": bucket, "Key": "latest"}
    read, head = s3.get_object(**named), s3.head_object(**named)
    assert read["Body"].read() == BODY
    for reply in (read, head):
        assert (reply["ETag"], reply["ContentLength"], reply["ContentType"]) == (put["ETag"], len(BODY), "text/plain")
        assert reply["Metadata"] == {"by": "ann", "anvil-link": "2026/a%20%C3%A4"}
    part = s3.get_object(**named, Range="bytes=5-9", IfMatch=put["ETag"])
    assert (part["Body"].read(), part["ContentRange"]) == (b"56789", f"bytes 5-9/{len(BODY)}")
    assert refusal(s3.get_object, **named, IfNoneMatch=put["ETag"])[0] == 304
    sizes = {found["Key"]: found["Size"] for found in s3.list_objects_v2(Bucket=bucket)["Contents"]}
    assert sizes == {"2026/a ä": len(BODY), "latest": 0}


def test_the_rest_is_about_the_link(s3: Any, bucket: str, new_bucket: Callable[[], str]) -> None:
    s3.put_object(Bucket=bucket, Key="target", Body=BODY)
    link(s3, bucket, "link", "target")
    elsewhere = new_bucket()
    s3.copy_object(Bucket=elsewhere, Key="copy", CopySource={"Bucket": bucket, "Key": "link"})
    copied = s3.get_object(Bucket=elsewhere, Key="copy")
    assert (copied["Body"].read(), copied["Metadata"]) == (BODY, {})
    s3.delete_object(Bucket=bucket, Key="link")
    assert s3.get_object(Bucket=bucket, Key="target")["Body"].read() == BODY


def test_versions(s3: Any, versioned: str) -> None:
    first = s3.put_object(Bucket=versioned, Key="target", Body=b"1")["VersionId"]
    pinned = link(s3, versioned, "pinned", f"target?versionId={first}")["VersionId"]
    link(s3, versioned, "latest", "target")
    s3.put_object(Bucket=versioned, Key="target", Body=b"2")
    assert s3.get_object(Bucket=versioned, Key="latest")["Body"].read() == b"2"
    for version in ({}, {"VersionId": pinned}):
        read = s3.get_object(Bucket=versioned, Key="pinned", **version)
        assert (read["Body"].read(), read["VersionId"]) == (b"1", pinned)


@pytest.mark.parametrize(
    ("target", "reason"),
    [
        ("none", "does not exist"),
        ("circle", "is a link itself"),
        ("other", "is a link itself"),
        ("?", "is no key"),
        ("good?versionId=xyz", "does not exist"),
    ],
)
def test_links_that_lead_nowhere(s3: Any, versioned: str, target: str, reason: str) -> None:
    s3.put_object(Bucket=versioned, Key="good", Body=b"x")
    link(s3, versioned, "other", "good")
    link(s3, versioned, "circle", target)
    with pytest.raises(ClientError) as refused:
        s3.get_object(Bucket=versioned, Key="circle")
    error = refused.value.response["Error"]
    assert error["Code"] == "NoSuchKey"
    assert reason in error["Message"]


def test_a_link_opens_nothing(s3_node: S3Node, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="private/a", Body=b"secret")
    s3.put_object(Bucket=bucket, Key="open/a", Body=b"open")
    link(s3, bucket, "open/private", "private/a")
    link(s3, bucket, "open/link", "open/a")
    allow = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/open/*"}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [allow]}))
    stranger = s3_node.other.s3()
    his = f"his-{bucket}"
    stranger.create_bucket(Bucket=his)
    assert refusal(stranger.get_object, Bucket=bucket, Key="open/private")[0] == 403
    assert refusal(stranger.copy_object, Bucket=his, Key="a", CopySource=f"{bucket}/open/private")[0] == 403
    stranger.copy_object(Bucket=his, Key="a", CopySource=f"{bucket}/open/link")
    assert s3_node.nobody.s3().get_object(Bucket=bucket, Key="open/link")["Body"].read() == b"open"
    assert refusal(s3_node.nobody.s3().get_object, Bucket=bucket, Key="open/private")[0] == 403


def test_a_link_needs_its_writers_right_to_read_the_target(s3_node: S3Node, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="secret", Body=b"secret")
    allow = {"Effect": "Allow", "Principal": "*", "Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{bucket}/drop/*"}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [allow]}))

    def put(target: str, body: bytes) -> Any:
        return s3_node.nobody.raw("PUT", f"/{bucket}/drop/a", headers={"x-amz-meta-anvil-link": target}, body=body)

    # An object with content is no link, so a client may copy what it has read through one, metadata included.
    wait_until(lambda: put("secret", b"content").status == 200, "the policy is known")
    for target in ("secret", "missing"):
        wait_until(lambda: b"which you may not read" in put(target, b"").body, "the link is refused")  # noqa: B023
    assert s3.get_object(Bucket=bucket, Key="drop/a")["Body"].read() == b"content"
