"""Sets bucket policies on a real node, and waits until every worker enforces them."""

from __future__ import annotations

import json
import uuid
from collections.abc import Sequence
from typing import Any

from tests.support.s3_node import S3Node
from tests.support.waiting import wait_until

CONNECTIONS = 16
"""Each meets one of the workers."""


def statement(bucket: str, action: str | Sequence[str], resource: str = "/*", **changes: Any) -> dict[str, Any]:
    """Anyone may, unless `changes` say otherwise. `resource`: what follows the bucket's name in its ARN."""
    arn = f"arn:aws:s3:::{bucket}{resource}"
    return {"Effect": "Allow", "Principal": "*", "Action": action, "Resource": arn, **changes}


def hold_policy(node: S3Node, bucket: str, *statements: dict[str, Any]) -> None:
    """Puts the policy, with a statement more that shows which workers know it."""
    mark = uuid.uuid4().hex
    probe = statement(
        bucket, "s3:GetBucketLocation", "", Sid="probe", Condition={"StringEquals": {"aws:UserAgent": mark}}
    )
    document = json.dumps({"Version": "2012-10-17", "Statement": [*statements, probe]})
    node.main.s3().put_bucket_policy(Bucket=bucket, Policy=document)
    asking = {"Host": node.main.url.removeprefix("http://"), "User-Agent": mark}
    for _ in range(CONNECTIONS):
        wait_until(
            lambda: node.nobody.raw_signed("GET", f"/{bucket}", asking, b"", {"location": ""}).status == 200,
            "the policy is in force",
        )
