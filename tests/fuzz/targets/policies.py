"""Bucket policies: whoever may configure a bucket writes them, and every request to it is judged by them."""

from __future__ import annotations

import json
from contextlib import suppress

from dataplane.access.policy.document import PolicyRequest
from dataplane.access.policy.minio_syntax import rewrite_bucket_policy
from dataplane.access.policy.parse import parse_policy
from dataplane.contracts.principals import Principal
from dataplane.errors import MalformedPolicy
from s3gateway.authorization.condition_values import ConditionValues
from s3gateway.http.client_address import ClientOrigin
from s3gateway.http.request import S3Request
from tests.fuzz.target import Target

_REQUEST = S3Request("GET", b"/b/k", b"prefix=aaa&versionId=1", {b"user-agent": b"a" * 4000, b"x-amz-tagging": b"a=1"})
_CALLERS = (None, Principal(1, "t", 1, "a", "AK"))


def run_bucket_policy(data: bytes) -> None:
    text = data.decode("latin-1")
    with suppress(MalformedPolicy):
        text = rewrite_bucket_policy(text, "b") or text
    try:
        policy = parse_policy(text, "b")
    except MalformedPolicy:
        return
    for caller in _CALLERS:
        values = ConditionValues(_REQUEST, caller, ClientOrigin("192.0.2.1", None), 0.0)
        for resource in ("b", f"b/{'a' * 1024}"):
            policy.evaluate(PolicyRequest(caller, False, ("s3:GetObject", "s3:ListBucket"), resource, values))


def _seeds() -> list[bytes]:
    statement = {
        "Effect": "Allow",
        "Principal": "*",
        "Action": "s3:Get*",
        "Resource": "arn:aws:s3:::b/${aws:username}/*",
    }
    conditions = {
        "StringNotLike": {"aws:UserAgent": ["*a?b*", "${*}"]},
        "ForAnyValue:IpAddressIfExists": {"aws:SourceIp": "10.0.0.0/8"},
        "DateLessThan": {"aws:CurrentTime": "2026-12-17T00:00:00Z"},
        "ArnLike": {"aws:PrincipalArn": "arn:aws:iam::*:user/a"},
        "Null": {"s3:ExistingObjectTag/a": True},
    }
    deny = {**statement, "Effect": "Deny", "NotPrincipal": {"AWS": ["arn:aws:iam::t:root"]}, "Condition": conditions}
    del deny["Principal"]
    return [
        json.dumps({"Version": "2012-10-17", "Statement": given}).encode() for given in (statement, [statement, deny])
    ]


TARGETS = (
    Target(
        "bucket_policy",
        run_bucket_policy,
        _seeds,
        (b'"NotAction":', b'"NotResource":', b'"Condition":', b'"arn:aws:s3:::b', b'"s3:*"', b"${aws:username, 'a'}",
         b"ForAllValues:", b"IfExists", b'"NumericLessThan":{"aws:EpochTime":', b'"StringLike":{"aws:Referer":', b"*a",
         b'"s3:HeadBucket"', b"null", b"[[]]", b"{}"),
    ),
)  # fmt: skip
