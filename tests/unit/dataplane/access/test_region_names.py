"""Which policies would change their meaning if the region lab were called europe."""

from __future__ import annotations

from typing import Any

import pytest

from dataplane.access.policy.conditions import Effect, parse_condition
from dataplane.access.policy.patterns import Synonyms
from dataplane.access.policy.region_names import loses_region, tells_apart
from tests.support.identities import allow, document


@pytest.mark.parametrize(
    ("fields", "differs", "is_lost"),
    [
        ({"Condition": {"StringEquals": {"aws:RequestedRegion": "lab"}}}, False, False),
        ({"Resource": "arn:aws:s3vectors:europe:*:bucket/a"}, True, False),
        ({"Resource": "arn:aws:s3vectors:asia:*:bucket/a"}, False, False),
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


@pytest.mark.parametrize("quantifier", ["", "ForAllValues:", "ForAnyValue:"])
@pytest.mark.parametrize(("name", "is_own"), [("lab", True), ("europe", True), ("asia", False)])
def test_a_condition_may_use_any_name(quantifier: str, name: str, *, is_own: bool) -> None:
    def holds(operator: str) -> bool:
        condition = parse_condition(quantifier + operator, "aws:RequestedRegion", name)
        return condition.holds(lambda _: Synonyms(("europe", "lab")), Effect.DENY)

    assert (holds("StringEquals"), holds("StringNotEquals")) == (is_own, not is_own)
