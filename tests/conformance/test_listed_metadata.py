"""A listing with MinIO's `metadata=true` shows only what the caller could read object by object."""

from __future__ import annotations

from xml.etree import ElementTree

import pytest

from tests.support.identities import allow, document, name, new_user
from tests.support.s3_node import App, S3Node


def listed(caller: App, bucket: str, query: str) -> list[str]:
    """Return the values of all user metadata and tags in a listing."""
    reply = caller.raw("GET", f"/{bucket}", query)
    assert reply.status == 200
    elements = ElementTree.fromstring(reply.body).iter()
    return [each.text or "" for each in elements if "X-Amz-Meta-" in each.tag or each.tag.endswith("UserTags")]


@pytest.fixture(scope="module")
def versions(s3_node: S3Node) -> str:
    s3, bucket = s3_node.main.s3(), name("listed")
    s3.create_bucket(Bucket=bucket)
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for key, note in (("a", "old"), ("a", "new"), ("denied", "secret")):
        s3.put_object(Bucket=bucket, Key=key, Metadata={"note": note, "not*xml": "x"}, Tagging=f"tag={note}")
    s3.put_object(Bucket=bucket, Key="link", Metadata={"anvil-link": "denied"})
    s3.put_object(
        Bucket=bucket, Key="sse-c", Metadata={"a": "b"}, SSECustomerAlgorithm="AES256", SSECustomerKey="k" * 32
    )
    s3.delete_object(Bucket=bucket, Key="marker")
    return bucket


@pytest.mark.parametrize(
    ("actions", "current", "noncurrent"),
    [
        ((), [], []),
        (("s3:GetObject",), ["new"], []),
        (("s3:GetObject", "s3:GetObjectTagging", "s3:GetObjectVersion"), ["new", "tag=new"], ["old"]),
        (("s3:*",), ["new", "tag=new"], ["old", "tag=old"]),
    ],
)
def test_metadata_and_tags_need_their_permissions(
    s3_node: S3Node, versions: str, actions: tuple[str, ...], current: list[str], noncurrent: list[str]
) -> None:
    deny = allow("s3:Get*", resource=f"arn:aws:s3:::{versions}/denied", Effect="Deny")
    _, user = new_user(s3_node, document(allow("s3:ListBucket", "s3:ListBucketVersions", *actions), deny))
    assert listed(user, versions, "list-type=2&metadata=true") == current
    assert listed(user, versions, "versions&metadata=true") == current + noncurrent
    assert listed(user, versions, "list-type=2") == []
