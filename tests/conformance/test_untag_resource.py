from __future__ import annotations

from typing import Any

import pytest

from tests.support.requests.s3_control import about, control_client
from tests.support.s3_node import S3Node, refusal


@pytest.mark.slow
def test_tags_are_taken_away(s3_node: S3Node, s3: Any, bucket: str) -> None:
    control = control_client(s3_node.main)
    tags = [{"Key": key, "Value": "1"} for key in ("a", "b c", "d")]
    s3.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": tags})
    control.untag_resource(**about(bucket), TagKeys=["b c", "d", "never there"])
    assert s3.get_bucket_tagging(Bucket=bucket)["TagSet"] == tags[:1]
    control.untag_resource(**about(bucket), TagKeys=["a"])
    assert refusal(s3.get_bucket_tagging, Bucket=bucket) == (404, "NoSuchTagSet")
