"""Tests the rewriting of bucket policies that only MinIO accepts."""

from __future__ import annotations

import json
from typing import Any

import pytest

from dataplane.access.policy.minio_syntax import rewrite_bucket_policy
from dataplane.access.policy.parse import parse_policy
from dataplane.errors import MalformedPolicy

ARN = "arn:aws:s3:::media"
READ = {"Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": ["s3:GetObject"], "Resource": [f"{ARN}/*"]}
FROM_OFFICE = {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}


def policy(*statements: dict[str, Any], **more: Any) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": statements, **more})


@pytest.mark.parametrize(
    "text",
    [
        f"\n  {policy(READ)}\n EOF",
        policy(READ, ID="", Comment="ours"),
        policy(READ | {"Sid": None, "Condition": {}, "NotAction": []}),
        policy({name.lower(): value for name, value in READ.items()} | {"principal": {"aws": ["*"]}}),
        policy(READ, READ | {"Principal": {"AWS": ["arn:aws:iam::*:root"]}}),
        policy(READ, READ | {"Action": ["s3:ListAllMyBuckets", "s3:PutObjectFanOut"]}),
    ],
)
def test_other_spellings_give_the_same_policy(text: str) -> None:
    assert rewrite_bucket_policy(text, "media") == policy(READ)


def test_a_policy_without_statements_is_none() -> None:
    assert rewrite_bucket_policy(policy(), "media") is None


def test_listening_does_not_allow_listing_and_keeps_its_conditions() -> None:
    listen = READ | {"Action": ["s3:ListenBucketNotification"], "Resource": [ARN], "Condition": FROM_OFFICE}
    text = rewrite_bucket_policy(policy(listen), "media") or ""
    [statement] = json.loads(text)["Statement"]
    assert statement["Condition"]["StringEquals"]["anvil:S3Operation"] == ["ListenNotification"]
    assert statement["Condition"]["IpAddress"] == {"aws:SourceIp": ["192.0.2.0/24"]}
    assert not parse_policy(text, "media").is_public


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"Conditions": FROM_OFFICE}, "Unknown field Conditions"),
        ({"Action": ["s3:GetObjcet"]}, "invalid action"),
        ({"Action": ["s3:GetObject", "s3:ListBucket"]}, "does not apply"),
        ({"Resource": ["arn:aws:s3:::other/*"]}, "invalid resource"),
        ({"Effect": "Deny", "Principal": {"AWS": "arn:aws:iam::*:root"}}, "Invalid principal"),
        ({"Principal": {"AWS": "partner"}, "Action": ["s3:GetObject", "s3:HeadBucket"]}, "invalid action"),
        ({"Principal": None}, "Missing required field Principal"),
        ({"Action": []}, "Missing required field Action"),
        ({"Condition": {"IpAddress": {"aws:SourceIp": "office"}}}, "Invalid IP address"),
    ],
)
def test_mistakes_are_still_refused(change: dict[str, Any], message: str) -> None:
    with pytest.raises(MalformedPolicy, match=message):
        rewrite_bucket_policy(policy(READ | change), "media")
