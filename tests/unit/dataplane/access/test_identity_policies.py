"""Policies of identities: what they say together with grants, boundaries, session policies and the bucket's own."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest

from dataplane.access.decide import DecisionReason, decide, decide_administration, evaluate_policies
from dataplane.access.minio_admin import effective_policy
from dataplane.access.policy.conditions import Effect
from dataplane.access.policy.document import PolicyRequest
from dataplane.access.policy.identity import (
    IdentityPolicies,
    parse_identity_policy,
    parse_trust_policy,
    read_stored_policy,
)
from dataplane.access.policy.parse import parse_policy
from dataplane.access.policy.principals import caller_arn, principal_arn, user_id
from dataplane.access.rules import NO_RULES, BucketRules
from dataplane.access.sessions import MAX_TOKEN_CHARACTERS, SessionClaims, open_claims, seal_claims, session_credential
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.identity import IdentityPolicyResult, PrincipalKind, Session
from dataplane.contracts.principals import Grant, Principal
from dataplane.crypto.keys import KeyRing
from dataplane.errors import InvalidToken, MalformedPolicy, QuotaExceeded

BUCKET = BucketRecord(1, "photos", 1, "acme", "us-east-1", datetime(2026, 1, 1, tzinfo=UTC))
USER = Principal(1, "acme", 7, "ann", "AK", path="/team/")
ROLE = replace(USER, app_name="reader", kind=PrincipalKind.ROLE, session=Session("s1", 0, 9))
RING = KeyRing("k", {"k": b"k" * 32})


def nothing(_key: str) -> None:
    return None


def policy(*statements: dict[str, Any]) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": list(statements)})


def allow(*actions: str, resource: str = "*") -> dict[str, Any]:
    return {"Effect": "Allow", "Action": list(actions), "Resource": resource}


DENY = {"Effect": "Deny", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/closed/*"}


def having(principal: Principal, own: str = "", *limits: str) -> Principal:
    read = parse_identity_policy(own) if own else IdentityPolicies().own
    return replace(principal, policies=IdentityPolicies(read, tuple(map(parse_identity_policy, limits))))


def reading(principal: Principal, key: str = "a", *, bucket_policy: str = "", tenant: int = 1) -> DecisionReason:
    """Why `principal` may get the key, or not."""
    rules = BucketRules(parse_policy(bucket_policy, "photos")) if bucket_policy else NO_RULES
    question = PolicyRequest(principal, tenant == 1, ("s3:GetObject",), f"photos/{key}", nothing)
    bucket = replace(BUCKET, tenant_id=tenant)
    return decide(principal, "object:read", f"photos/{key}", bucket, evaluate_policies(rules, question)).reason


def letting_in(arn: str) -> str:
    return policy({**allow("s3:GetObject", resource="arn:aws:s3:::photos/*"), "Principal": {"AWS": arn}})


def test_policies_give_and_take() -> None:
    assert reading(having(USER)) is DecisionReason.NO_GRANT
    assert reading(having(USER, policy(allow("s3:Get*")))) is DecisionReason.IDENTITY_ALLOWS
    everything = replace(having(USER, policy(DENY)), grants=(Grant("*", "*"),))
    assert reading(everything) is DecisionReason.GRANTED
    assert reading(everything, "closed/a") is DecisionReason.IDENTITY_DENIES


def test_a_limit_gives_nothing_and_bounds_grants_too() -> None:
    assert reading(having(USER, "", policy(allow("*")))) is DecisionReason.NO_GRANT
    bounded = having(USER, policy(allow("*")), policy(allow("s3:PutObject")))
    assert reading(replace(bounded, grants=(Grant("*", "*"),))) is DecisionReason.CAPPED


def test_a_bucket_policy_passes_a_limit_only_for_whom_it_names_himself() -> None:
    bounded = having(ROLE, "", policy(allow("s3:PutObject")))
    assert reading(bounded, bucket_policy=letting_in("arn:aws:iam::acme:role/team/reader")) is DecisionReason.CAPPED
    session = "arn:aws:sts::acme:assumed-role/reader/s1"
    assert reading(bounded, bucket_policy=letting_in(session)) is DecisionReason.POLICY_ALLOWS
    assert (
        reading(having(ROLE), bucket_policy=letting_in("arn:aws:iam::acme:role/team/reader"))
        is DecisionReason.POLICY_ALLOWS
    )


def test_a_tenant_without_account_is_meant_by_either_spelling() -> None:
    accountless = replace(having(USER), accountless=True)
    assert (
        reading(accountless, bucket_policy=letting_in("arn:aws:iam::acme:user/team/ann"))
        is DecisionReason.POLICY_ALLOWS
    )
    policy = parse_policy(letting_in("arn:aws:iam:::user/team/ann"), "photos", accountless=True)
    question = PolicyRequest(accountless, True, ("s3:GetObject",), "photos/a", nothing)
    assert evaluate_policies(BucketRules(policy), question).effect is Effect.ALLOW


def test_two_tenants_must_agree() -> None:
    theirs = letting_in("arn:aws:iam::acme:user/team/ann")
    able = having(USER, policy(allow("s3:GetObject")))
    assert reading(able, tenant=2) is DecisionReason.FOREIGN_TENANT
    assert reading(having(USER), tenant=2, bucket_policy=theirs) is DecisionReason.NO_GRANT
    assert reading(able, tenant=2, bucket_policy=theirs) is DecisionReason.POLICY_ALLOWS


def test_administration() -> None:
    arn = "arn:aws:iam::acme:user/team/bob"
    root = replace(USER, grants=(Grant("*", "*"),))
    assert decide_administration(root, "iam:DeleteUser", arn, nothing).allowed
    assert not decide_administration(USER, "iam:DeleteUser", arn, nothing).allowed
    able = having(USER, policy(allow("iam:*User", resource="arn:aws:iam::acme:user/team/*")))
    assert decide_administration(able, "iam:DeleteUser", arn, nothing).allowed
    assert not decide_administration(able, "iam:DeleteUser", "arn:aws:iam::acme:user/bob", nothing).allowed


def test_names_of_principals() -> None:
    assert principal_arn(USER) == caller_arn(USER) == "arn:aws:iam::acme:user/team/ann"
    assert principal_arn(ROLE) == "arn:aws:iam::acme:role/team/reader"
    assert caller_arn(ROLE) == "arn:aws:sts::acme:assumed-role/reader/s1"
    assert user_id(ROLE) == "AROAAAAAAAAAAAAAAAAH:s1"
    assert principal_arn(replace(USER, app_name="root")) == "arn:aws:iam::acme:root"
    assert principal_arn(replace(USER, accountless=True)) == "arn:aws:iam:::user/team/ann"


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("[]", "Syntax errors"),
        (policy(), "Syntax errors"),
        (policy({"Effect": "Maybe", "Action": "*", "Resource": "*"}), "Invalid effect"),
        (policy({"Effect": "Allow", "Resource": "*"}), "must contain actions"),
        (policy({"Effect": "Allow", "Action": "*"}), "must contain resources"),
        (policy({**allow("*"), "NotAction": "*"}), "cannot contain both"),
        (policy(allow("get")), "prefaced by a vendor"),
        (policy(allow("*", resource="photos")), "must be in ARN format"),
        (policy({**allow("*"), "Principal": "*"}), "should not specify a principal"),
        (policy(allow("*", resource="arn:aws:s3:::${aws:username}")).replace("2012", "2008"), "need the Version"),
        (policy({**allow("*"), "Condition": {"StringIs": {"aws:username": "a"}}}), "Invalid Condition type"),
    ],
)
def test_what_is_no_identity_policy(text: str, message: str) -> None:
    with pytest.raises(MalformedPolicy, match=message):
        parse_identity_policy(text)


def test_a_stored_policy_that_cannot_be_read_denies() -> None:
    broken = IdentityPolicies(read_stored_policy("{broken"))
    assert (
        broken.standing(PolicyRequest(USER, True, ("s3:GetObject",), "photos/a", nothing))
        is IdentityPolicyResult.DENIED
    )


def test_a_condition_on_an_unknown_key_is_not_met() -> None:
    condition = {"StringEquals": {"ec2:Region": "a"}}
    assert reading(having(USER, policy({**allow("s3:*"), "Condition": condition}))) is DecisionReason.NO_GRANT


def test_trust_policies_speak_of_assuming_only() -> None:
    trusted = {"Effect": "Allow", "Principal": {"AWS": "acme"}, "Action": "sts:AssumeRole"}
    assert parse_trust_policy(policy(trusted)).statements
    for wrong in ({"Action": "s3:GetObject"}, {"Resource": "*"}, {"Principal": {"AWS": "arn:aws:iam:::root"}}):
        with pytest.raises(MalformedPolicy):
            parse_trust_policy(policy({**trusted, **wrong}))


def claims(**changes: Any) -> SessionClaims:
    given = {"kind": PrincipalKind.ROLE, "behind": "7", "session": Session("s1", 1, 2), **changes}
    return SessionClaims(access_key="ASIA", secret_key="secret", **given)


def test_a_session_token_says_all_again() -> None:
    said = claims(policies=(policy(allow("s3:*")),), tags={"team": ("red",)})
    assert open_claims(RING, seal_claims(RING, said)) == said
    credential = session_credential(said, having(ROLE))
    assert (credential.access_key, credential.principal.tags) == ("ASIA", {"team": ("red",)})
    assert "secret" not in repr(said)


def test_a_session_token_cannot_be_made_up_or_grow() -> None:
    token = seal_claims(RING, claims())
    other = KeyRing("k", {"k": b"x" * 32})
    for ring, given in ((RING, ""), (RING, "a"), (RING, token[:-4]), (RING, "é"), (other, token), (RING, "A" * 9999)):
        with pytest.raises(InvalidToken):
            open_claims(ring, given)
    noise = tuple("".join(chr(0x4E00 + (number * place) % 20_000) for place in range(2_000)) for number in range(1, 9))
    with pytest.raises(QuotaExceeded, match=str(MAX_TOKEN_CHARACTERS)):
        seal_claims(RING, claims(policies=noise))


@pytest.mark.parametrize("version", ["2008-10-17", "2025-01-01", 2012, ["2012-10-17"]])
def test_a_minio_policy_with_another_version_is_refused(version: object) -> None:
    allow = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/*"}
    with pytest.raises(MalformedPolicy, match=r"invalid Version .* Use '2012-10-17'"):
        effective_policy(json.dumps({"Version": version, "Statement": [allow]}))
