"""Policies of users, groups and roles, who may assume one, and the tokens of temporary credentials."""

from __future__ import annotations

import json

from dataplane.access.policy.document import PolicyRequest
from dataplane.access.policy.identity import IdentityPolicies, parse_identity_policy, parse_trust_policy
from dataplane.access.sessions import SessionClaims, open_claims, seal_claims
from dataplane.contracts.identity import PrincipalKind, Session
from dataplane.contracts.principals import Principal
from dataplane.crypto.keys import KeyRing
from dataplane.errors import InvalidToken, MalformedPolicy
from s3gateway.authorization.condition_values import ConditionValues
from s3gateway.http.client_address import ClientOrigin
from s3gateway.http.request import S3Request
from tests.fuzz.source import Source
from tests.fuzz.target import Target

RING = KeyRing("k", {"k": b"k" * 32})
CLAIMS = SessionClaims("ASIA", "secret", PrincipalKind.ROLE, "7", Session("ann", 1, 2), ("{}",), {"a": ("b",)})
CALLER = Principal(1, "t", 1, "a", "AK", tags={"team": ("red",)})
_VALUES = ConditionValues(S3Request("GET", b"/b/k", b"", {}), CALLER, ClientOrigin("192.0.2.1", None), 0.0)


def run_identity_policy(data: bytes) -> None:
    text = data.decode("latin-1")
    try:
        trust = parse_trust_policy(text)
        trust.evaluate(PolicyRequest(CALLER, True, ("sts:AssumeRole",), "arn:aws:iam::t:role/r", _VALUES))
    except MalformedPolicy:
        pass
    try:
        policies = IdentityPolicies(parse_identity_policy(text))
    except MalformedPolicy:
        return
    for resource in ("b", f"b/{'a' * 1024}", "arn:aws:iam::t:user/a"):
        policies.standing(PolicyRequest(CALLER, True, ("s3:GetObject", "iam:GetUser"), resource, _VALUES))


def run_session_token(data: bytes) -> None:
    """As sent, or with a byte of a real one changed: nothing but the real one opens."""
    source = Source(data)
    token = source.rest().decode("latin-1")
    try:
        claims = open_claims(RING, token)
    except InvalidToken as error:
        assert "secret" not in str(error)
        return
    assert claims == CLAIMS, "a forged token was taken"


def _policies() -> list[bytes]:
    allow = {"Sid": "a", "Effect": "Allow", "Action": ["s3:Get*", "iam:*"], "Resource": "arn:aws:s3:::b/${aws:userid}*"}
    trust = {
        "Effect": "Allow",
        "Principal": {"AWS": "arn:aws:iam::t:role/p/r", "Federated": "arn:aws:iam::t:oidc-provider/a/b"},
        "Action": "sts:AssumeRole",
        "Condition": {"StringLike": {"aws:PrincipalTag/team": "r*"}},
    }
    return [json.dumps({"Version": "2012-10-17", "Statement": [given]}).encode() for given in (allow, trust)]


TARGETS = (
    Target(
        "identity_policy",
        run_identity_policy,
        _policies,
        (b'"NotAction":', b'"NotResource":', b'"NotPrincipal":', b'"Condition":', b'"arn:aws:iam::t:user/', b'"sts:*"',
         b"${aws:PrincipalTag/team}", b'"Federated":', b"assumed-role/", b"*a"),
    ),
    Target("session_token", run_session_token, lambda: [seal_claims(RING, CLAIMS).encode()], (b"-_", b"==", b"A")),
)  # fmt: skip
