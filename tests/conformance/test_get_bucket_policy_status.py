from __future__ import annotations

import json
from typing import Any

from tests.support.bucket_policies import statement
from tests.support.s3_node import S3Node, refusal
from tests.support.waiting import wait_until


def test_what_makes_a_bucket_public(s3: Any, bucket: str) -> None:
    assert s3.get_bucket_policy_status(Bucket=bucket)["PolicyStatus"] == {"IsPublic": False}
    for public, changes in (
        (True, {}),
        (False, {"Principal": {"AWS": "arn:aws:iam::other:root"}}),
        (False, {"Condition": {"IpAddress": {"aws:SourceIp": "10.0.0.0/32"}}}),
    ):
        policy = json.dumps({"Statement": statement(bucket, "s3:GetObject", **changes)})
        s3.put_bucket_policy(Bucket=bucket, Policy=policy)
        assert s3.get_bucket_policy_status(Bucket=bucket)["PolicyStatus"] == {"IsPublic": public}


def test_the_status_follows_the_public_access_block(s3_node: S3Node, s3: Any, bucket: str) -> None:
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": statement(bucket, "s3:ListBucket", "")}))
    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={"BlockPublicPolicy": True})
    assert s3.get_bucket_policy_status(Bucket=bucket)["PolicyStatus"] == {"IsPublic": True}
    wait_until(lambda: s3_node.nobody.raw("GET", f"/{bucket}").status == 200, "anonymous listing is allowed")
    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={"RestrictPublicBuckets": True})
    assert s3.get_bucket_policy_status(Bucket=bucket)["PolicyStatus"] == {"IsPublic": False}
    wait_until(lambda: s3_node.nobody.raw("GET", f"/{bucket}").status == 403, "anonymous listing is denied")


def test_refusals(s3_node: S3Node, s3: Any, bucket: str) -> None:
    assert refusal(s3.get_bucket_policy_status, Bucket="there-is-no-such-bucket") == (404, "NoSuchBucket")
    assert refusal(s3_node.other.s3().get_bucket_policy_status, Bucket=bucket) == (403, "AccessDenied")
