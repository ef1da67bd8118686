"""An object that another tenant wrote discloses nothing to the bucket's owner until its ACL allows reading."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from tests.support.bucket_policies import hold_policy, statement
from tests.support.s3_node import S3Node, refusal
from tests.support.text_search import keys, make_index

DENIED = (403, "AccessDenied")
READS = ("get_object_tagging", "get_object_retention", "get_object_legal_hold")


@pytest.fixture
def shared(s3_node: S3Node, locked: str) -> str:
    """A bucket with two objects of the other tenant: `private`, and `shared`, which the bucket's owner may read."""
    hold_policy(s3_node, locked, statement(locked, "s3:*", Principal={"AWS": "other"}))
    for key, acl in (("private", "private"), ("shared", "bucket-owner-read")):
        s3_node.other.s3().put_object(
            Bucket=locked,
            Key=key,
            Body=b"our price is secret",
            ContentType="text/plain",
            ACL=acl,
            Tagging="t=1",
            ObjectLockMode="GOVERNANCE",
            ObjectLockRetainUntilDate=datetime.now(UTC) + timedelta(days=1),
            ObjectLockLegalHoldStatus="ON",
        )
    return locked


def test_tags_retention_and_legal_hold(s3_node: S3Node, s3: Any, shared: str) -> None:
    writer = s3_node.other.s3()
    version_id = writer.head_object(Bucket=shared, Key="private")["VersionId"]
    for read in READS:
        assert refusal(getattr(s3, read), Bucket=shared, Key="private") == DENIED
        assert refusal(getattr(s3, read), Bucket=shared, Key="private", VersionId=version_id) == DENIED
        getattr(s3, read)(Bucket=shared, Key="shared")
        getattr(writer, read)(Bucket=shared, Key="private")
    writer.put_object_acl(Bucket=shared, Key="private", ACL="public-read")
    assert s3_node.nobody.raw("GET", f"/{shared}/private").status == 200
    assert s3_node.nobody.raw("GET", f"/{shared}/private", "tagging").status == 403, "an ACL alone allows no tags"


@pytest.mark.slow
def test_a_search_that_names_a_tag(s3_node: S3Node, shared: str) -> None:
    make_index(s3_node.main, shared)
    for more in ({}, {"filter": {"tag:none": {"$exists": False}}}, {"filter": {"tag:t": "1"}}):
        assert keys(s3_node.main, shared, "price", **more) == {"shared"}, more
