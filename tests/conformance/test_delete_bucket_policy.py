from __future__ import annotations

from typing import Any

import pytest

from tests.support.bucket_policies import hold_policy, statement
from tests.support.s3_node import S3Node, refusal


@pytest.mark.slow
def test_a_policy_that_denies_everything_is_taken_away(s3_node: S3Node, s3: Any, bucket: str) -> None:
    reader = s3_node.add_app("default", ("bucket:*", "*")).s3()
    hold_policy(
        s3_node,
        bucket,
        statement(bucket, "s3:*", "/*", Effect="Deny"),
        statement(bucket, "s3:DeleteBucketPolicy", "", Effect="Deny"),
    )
    assert refusal(reader.delete_bucket_policy, Bucket=bucket) == (403, "AccessDenied")
    reply = s3.delete_bucket_policy(Bucket=bucket)
    assert reply["ResponseMetadata"]["HTTPStatusCode"] == 204
    assert refusal(s3.get_bucket_policy, Bucket=bucket) == (404, "NoSuchBucketPolicy")
    assert s3.delete_bucket_policy(Bucket=bucket)["ResponseMetadata"]["HTTPStatusCode"] == 204


def test_refusals(s3_node: S3Node, s3: Any, bucket: str) -> None:
    assert refusal(s3.delete_bucket_policy, Bucket="there-is-no-such-bucket") == (404, "NoSuchBucket")
    assert refusal(s3_node.other.s3().delete_bucket_policy, Bucket=bucket) == (403, "AccessDenied")
