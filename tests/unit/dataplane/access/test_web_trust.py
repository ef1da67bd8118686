"""Which statements name a customer of a shared issuer, and what becomes of the stored ones that do not."""

from __future__ import annotations

import json

import pytest

from dataplane.access.policy.identity import parse_trust_policy
from dataplane.access.policy.web_trust import effective_trust, shared_issuer_problems

GITHUB = "token.actions.githubusercontent.com"
SENTINEL = "sts.windows.net/33e01921-4d64-4f8c-a055-5bdaffd5e33d/"
TURBONOMIC = "oidc.op1.openshiftapps.com/2f785sojlpb85i7402pk3qogugim5nfb"


@pytest.mark.parametrize(
    ("address", "operator", "claim", "value", "is_narrow"),
    [
        (GITHUB, "StringEquals", "sub", "repo:acme/site:ref:refs/heads/main", True),
        (GITHUB, "StringLike", "sub", "repo:acme/*", True),
        (GITHUB, "ForAllValues:StringLike", "sub", "repo:acme/site:*", True),
        (GITHUB, "StringLike", "sub", "repository_owner_id:42:*", True),
        (GITHUB, "StringLike", "sub", "repo:acme@42/*", True),
        (GITHUB, "StringLike", "sub", "repo:acme@*/site@*:*", True),
        (GITHUB, "StringEquals", "aud", "sts.amazonaws.com", False),
        (GITHUB, "StringLike", "sub", "repo:*", False),
        (GITHUB, "StringLike", "sub", "repo:acme*", False),
        (GITHUB, "StringLike", "sub", "repo:ac?e/*", False),
        (GITHUB, "StringLike", "sub", "repo:*/site:ref:refs/heads/main", False),
        (GITHUB, "StringLike", "sub", "*repo:acme/site:*", False),
        (GITHUB, "StringLike", "sub", ["repo:acme/*", "*"], False),
        (GITHUB, "StringNotEquals", "sub", "repo:rival/site", False),
        (GITHUB, "Null", "sub", "false", False),
        (f"{GITHUB}/enterprise", "StringEquals", "aud", "app", True),
        ("api.pulumi.com/oidc", "StringLike", "sub", "pulumi:*:org:acme:*", True),
        ("api.pulumi.com/oidc", "StringLike", "sub", "pulumi:deploy:org:*", False),
        (TURBONOMIC, "StringLike", "sub", "system:serviceaccount:acme:*", True),
        (TURBONOMIC, "StringLike", "sub", "system:serviceaccount:*", False),
        (SENTINEL, "StringEquals", "sts:RoleSessionName", "MicrosoftSentinel_42", True),
        (SENTINEL, "StringEquals", "aud", "api://sentinel", False),
        ("gitlab.com", "StringLike", "sub", "project_path:acme/*", True),
        ("gitlab.com", "StringLike", "sub", "project_path:*", False),
        ("app.terraform.io", "StringLike", "sub", "organization:*:project:site:*", False),
        ("accounts.google.com", "StringLike", "email", "*@example.com", True),
        ("accounts.google.com", "StringLikeIfExists", "email", "*@example.com", False),
        ("accounts.google.com", "StringLike", "email", "*@*.com", False),
    ],
)
def test_a_statement_must_name_the_customer(
    address: str, operator: str, claim: str, value: object, is_narrow: bool
) -> None:
    allow = {
        "Effect": "Allow",
        "Principal": {"Federated": f"arn:aws:iam::acme:oidc-provider/{address}"},
        "Action": "sts:*",
        "Condition": {operator: {claim if ":" in claim else f"{address}:{claim}": value}},
    }
    policy = parse_trust_policy(
        json.dumps({"Version": "2012-10-17", "Statement": [{**allow, "Effect": "Deny"}, allow]})
    )
    assert (not list(shared_issuer_problems(policy))) == is_narrow
    assert effective_trust(policy, address, has_client_ids=True).statements == policy.statements[: 1 + is_narrow]
