"""Where a search looks for an app's objects: random grants and policies, against the decision on each single key."""

from __future__ import annotations

import json
import random
from dataclasses import replace
from datetime import UTC, datetime
from itertools import product
from typing import Any

import pytest

from dataplane.access.decide import decide, evaluate_policies
from dataplane.access.key_scope import key_scope
from dataplane.access.policy.document import PolicyRequest
from dataplane.access.policy.identity import IdentityPolicies, parse_identity_policy
from dataplane.access.policy.parse import parse_policy
from dataplane.access.rules import BucketRules, PublicAccessBlock
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.principals import Grant, Principal
from dataplane.metadata.listings.key_ranges import KeyRanges

BUCKET = BucketRecord(1, "photos", 1, "acme", "local", datetime(2026, 1, 1, tzinfo=UTC))
KEYS = ["/".join(parts) for depth in (1, 2, 3) for parts in product(("a", "ab", "b"), repeat=depth)]
RESOURCES = ["*", "photos*", "photos/*", "photos/a", "photos/a*", "photos/a/*", "photos/b/a*", "other/*", "phot?s/*/b"]
TAG = "s3:ExistingObjectTag/team"
CONDITIONS: list[dict[str, Any]] = [
    {},
    {},
    {"StringEquals": {TAG: "blue"}},
    {"StringNotEquals": {TAG: "blue"}},
    {"StringEquals": {"aws:username": "ann"}},
    {"StringEquals": {"aws:username": "bob"}},
]


def policy(chance: random.Random, *, of_bucket: bool = False) -> str:
    resources = [each for each in RESOURCES if each.startswith("photos/") or not of_bucket]
    actions = ["s3:GetObject", "s3:GetObject*", *([] if of_bucket else ["s3:*", "s3:PutObject"])]
    statements = [
        {
            "Effect": chance.choice(["Allow", "Allow", "Deny"]),
            "Action": chance.choice(actions),
            "Resource": f"arn:aws:s3:::{chance.choice(resources)}",
            "Condition": chance.choice(CONDITIONS),
            **({"Principal": "*"} if of_bucket else {}),
        }
        for _ in range(chance.randint(1, 3))
    ]
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def holds(ranges: KeyRanges, key: str) -> bool:
    return any(each.start <= key < each.stop for each in ranges)


@pytest.mark.parametrize("seed", range(8))
def test_what_may_be_read_lies_in_the_scope(seed: int) -> None:
    chance = random.Random(seed)
    for _ in range(40):
        grants = [
            Grant(chance.choice(["*", "object:read", "object:list"]), chance.choice(RESOURCES[:-1]))
            for _ in range(chance.randint(0, 2))
        ]
        ann = Principal(chance.choice([1, 1, 1, 2]), "acme", 7, "ann", "AK", tuple(grants))
        if chance.random() < 0.5:
            limits = [parse_identity_policy(policy(chance)) for _ in range(chance.choice([0, 0, 1]))]
            own = IdentityPolicies(parse_identity_policy(policy(chance)), tuple(limits))
            ann = replace(ann, policies=own)
        of_bucket = parse_policy(policy(chance, of_bucket=True), "photos") if chance.random() < 0.5 else None
        block = PublicAccessBlock(restrict_public_buckets=chance.random() < 0.2)
        rules = BucketRules(of_bucket, block)
        bucket = replace(BUCKET, public_read=chance.random() < 0.1)
        actions = chance.choice([("s3:GetObject",), ("s3:GetObject", "s3:GetObjectTagging")])

        def reads(key: str, team: str) -> bool:
            def values(name: str) -> tuple[str, ...] | None:
                return {TAG.lower(): (team,), "aws:username": ("ann",)}.get(name)

            question = PolicyRequest(ann, ann.tenant_id == 1, actions, f"photos/{key}", values)  # noqa: B023
            return decide(ann, "object:read", f"photos/{key}", bucket, evaluate_policies(rules, question)).allowed  # noqa: B023

        asked = PolicyRequest(ann, ann.tenant_id == 1, actions, "photos", {"aws:username": ("ann",)}.get)
        scope = key_scope(ann, "object:read", bucket, rules=rules, question=asked)
        for key in KEYS:
            answers = {reads(key, team) for team in ("blue", "red")}
            assert True not in answers or holds(scope.possible, key)
            assert answers == {True} or not holds(scope.sure, key)
            assert not (holds(scope.sure, key) and holds(scope.perhaps, key))
