"""Which condition keys a new policy may have, and what becomes of a stored policy with another one."""

from __future__ import annotations

import json
from typing import Any

import pytest

from dataplane.access.policy.conditions import Effect
from dataplane.access.policy.document import PolicyRequest
from dataplane.access.policy.identity import (
    parse_identity_policy,
    parse_trust_policy,
    read_stored_policy,
    read_stored_trust,
)
from dataplane.access.policy.parse import parse_policy
from dataplane.errors import MalformedPolicy


def document(*statements: dict[str, Any]) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": list(statements)})


def denial(key: str, **actions: Any) -> dict[str, Any]:
    return {"Effect": "Deny", **actions, "Resource": "*", "Condition": {"StringEquals": {key: "x"}}}


def trust(key: str) -> str:
    principal = {"Federated": "arn:aws:iam::acme:oidc-provider/id.example.com/realms/a"}
    statement = {"Effect": "Allow", "Principal": principal, "Action": "sts:AssumeRoleWithWebIdentity"}
    return document({**statement, "Condition": {"StringEquals": {key: "x"}}})


@pytest.mark.parametrize(
    ("key", "actions"),
    [
        ("AWS:SOURCEVPCE", {"Action": "s3:*"}),
        ("aws:PrincipalOrgID", {"Action": "*"}),
        ("s3:DataAccessPointAccount", {"Action": "s3:GetObject"}),
        ("kms:ViaService", {"Action": ["kms:Decrypt", "s3:GetObject"]}),
        ("ec2:ResourceTag/team", {"Action": "*"}),
        ("iam:PassedToService", {"Action": "iam:PassRole"}),
        ("aws:ResourceTag/team", {"Action": "iam:*"}),
        ("redshift:DbName", {"Action": ["redshift:*", "s3:GetObject"]}),
        ("anything:at-all", {"Action": "redshift:*"}),
        ("anything:at-all", {"NotAction": ["s3:*", "s3tables:*", "s3vectors:*", "iam:*", "sts:*", "relation:*"]}),
    ],
)
def test_keys_that_work_or_are_correctly_absent_are_accepted(key: str, actions: dict[str, Any]) -> None:
    assert parse_identity_policy(document(denial(key, **actions))).statements


@pytest.mark.parametrize(
    ("key", "actions", "advice"),
    [
        ("s3:signatureAg", {"Action": "s3:*"}, "Did you mean s3:signatureAge?"),
        ("s3:SourceIp", {"Action": "s3:Get*"}, "Did you mean aws:SourceIp?"),
        ("asw:SourceIp", {"Action": "*"}, "Did you mean aws:SourceIp?"),
        ("SourceIp", {"NotAction": "iam:*"}, "Did you mean aws:SourceIp?"),
        ("s3:ExistingObjectTag", {"Action": "s3:*"}, "s3:ExistingObjectTag/KEY"),
        ("s3:LocationConstraint", {"Action": "s3:CreateBucket"}, "aws:RequestedRegion"),
        ("aws:ResourceTag/team", {"Action": "s3:GetObject"}, "s3:ExistingObjectTag/KEY"),
        ("aws:TagKeys", {"Action": "s3vectors:TagResource"}, "not available to policies"),
        ("jwt:groups", {"Action": "s3:*"}, "aws:PrincipalTag/KEY"),
        ("id.example.com/realms/a:sub", {"Action": "s3:*"}, "aws:PrincipalTag/KEY"),
        ("example:zzz", {"Action": "sts:*"}, "lists the supported keys"),
    ],
)
def test_other_keys_are_refused_with_advice(key: str, actions: dict[str, Any], advice: str) -> None:
    with pytest.raises(MalformedPolicy) as caught:
        parse_identity_policy(document({"Effect": "Allow", "Action": "*", "Resource": "*"}, denial(key, **actions)))
    assert f"{key!r} in statement 2" in str(caught.value)
    assert advice in str(caught.value)


def test_a_trust_policy_may_use_only_the_claims_that_are_passed_on() -> None:
    for key in ("id.example.com/realms/a:sub", "localhost:8080:aud", "sts:ExternalId", "aws:RequestTag/team"):
        assert parse_trust_policy(trust(key)).statements
    with pytest.raises(MalformedPolicy, match=r"realms/a:locale.*these claims of a provider: amr"):
        parse_trust_policy(trust("id.example.com/realms/a:locale"))


def test_such_a_key_in_a_stored_policy_gives_no_access(caplog: pytest.LogCaptureFixture) -> None:
    def effect(action: str, *statements: dict[str, Any]) -> Effect | None:
        question = PolicyRequest(None, True, (action,), "b/k", lambda key: ("ann",) if key == "aws:username" else None)
        return read_stored_policy(document(*statements)).evaluate(question)

    everything = {"Effect": "Allow", "Action": "s3:*", "Resource": "*"}
    denied = denial("s3:stored-key", Action="s3:GetObject")
    assert effect("s3:GetObject", everything, denied) is Effect.DENY
    assert "the condition key 's3:stored-key' in statement 2" in caplog.text
    assert effect("s3:PutObject", everything, denied) is Effect.ALLOW
    only_bob = {**denied, "Condition": {"StringEquals": {"s3:stored-key": "x", "aws:username": "bob"}}}
    assert effect("s3:GetObject", everything, only_bob) is Effect.ALLOW
    assert effect("s3:GetObject", {**everything, "Condition": {"StringNotEquals": {"jwt:groups": "guests"}}}) is None
    assert not read_stored_trust(trust("id.example.com:stored-claim"), accountless=False).statements


def test_a_bucket_that_is_open_to_one_vpc_is_not_public() -> None:
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::b/*"}
    for operator, is_public in (("StringEquals", False), ("StringNotEquals", True)):
        text = document({**statement, "Condition": {operator: {"aws:SourceVpce": "vpce-1"}}})
        assert parse_policy(text, "b").is_public is is_public


def test_minio_admin_statements_need_no_resource_and_allow_nothing_here() -> None:
    policy = parse_identity_policy(
        document(
            {"Effect": "Allow", "Action": ["admin:*"], "Condition": {"StringEquals": {"svc:DurationSeconds": "1"}}},
            {"Effect": "Allow", "Action": ["kms:*"]},
            {"Effect": "Allow", "Action": ["s3:*"], "Resource": ["arn:aws:s3:::*"]},
        )
    )
    for action, effect in (("s3:GetObject", Effect.ALLOW), ("iam:CreateUser", None)):
        assert policy.evaluate(PolicyRequest(None, True, (action,), "b/k", lambda _key: None)) is effect
    for actions in ({"Action": ["admin:*", "s3:*"]}, {"NotAction": "admin:*"}, {"Action": "*"}):
        with pytest.raises(MalformedPolicy, match="must contain resources"):
            parse_identity_policy(document({"Effect": "Allow", **actions}))
