"""Which policies would change their meaning if the region lab were called europe."""

from __future__ import annotations

from typing import Any

import pytest

from dataplane.access.policy.region_names import loses_region, tells_apart
from tests.support.identities import allow, document


def requested(*regions: str) -> dict[str, Any]:
    return {"Condition": {"StringNotLike": {"AWS:requestedRegion": list(regions)}}}


@pytest.mark.parametrize(
    ("fields", "differs", "is_lost"),
    [
        (requested("lab"), True, True),
        (requested("l*"), True, True),
        (requested("europe"), True, False),
        (requested("lab", "eu*"), False, False),
        (requested("asia"), False, False),
        ({"Resource": "arn:aws:s3vectors:lab:*:bucket/a"}, True, True),
        ({"Resource": "arn:aws:*:l*"}, True, True),
        ({"Resource": ["arn:aws:s3tables:lab:*:bucket/a", "arn:aws:s3tables:europe:*:bucket/b"]}, True, True),
        ({"Resource": ["arn:aws:s3tables:lab:*:bucket/a", "arn:aws:s3tables:europe:*:bucket/a"]}, False, False),
        ({"Resource": ["arn:aws:s3tables:*:*:bucket/a", "arn:aws:s3:::lab"]}, False, False),
        ({"Condition": {"StringEquals": {"s3:prefix": "arn:aws:kms:lab:acme:key/1"}}}, True, True),
        ({"Resource": "arn:aws:s3:::${aws:RequestedRegion}/*"}, True, False),
    ],
)
def test_a_policy_that_names_the_region(fields: dict[str, Any], *, differs: bool, is_lost: bool) -> None:
    policy = document(allow("s3:*"), allow("s3:GetObject") | fields)
    assert (tells_apart(policy, "lab", "europe"), loses_region(policy, ["lab"], "europe")) == (differs, is_lost)
