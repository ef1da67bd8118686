"""Bucket policies: what is refused and how, what makes one public. How they decide is in tests/property."""

from __future__ import annotations

import json
from typing import Any

import pytest

from dataplane.access.policy.catalog import ACTIONS, CONDITION_KEYS, PRINCIPAL_TAG, VARIABLES, actions_for_key
from dataplane.access.policy.conditions import Effect
from dataplane.access.policy.document import Policy, PolicyRequest
from dataplane.access.policy.parse import MAX_POLICY_BYTES, parse_policy
from dataplane.access.policy.patterns import ConditionLookup, UnresolvedCondition
from dataplane.access.policy.principals import principal_arn
from dataplane.contracts.principals import Principal
from dataplane.errors import MalformedPolicy

ANN = Principal(2, "other", 7, "ann", "AK")


def document(**changes: Any) -> dict[str, Any]:
    """Anyone may get any object; None takes a field out."""
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/*"}
    fields = {name: value for name, value in {**statement, **changes}.items() if value is not None}
    return {"Version": "2012-10-17", "Statement": [fields]}


def policy(**changes: Any) -> Policy:
    return parse_policy(json.dumps(document(**changes)), "photos")


def judge(
    policy: Policy,
    *,
    principal: Principal | None = None,
    action: str = "s3:GetObject",
    values: ConditionLookup = lambda _key: None,
) -> Effect | None:
    return policy.evaluate(PolicyRequest(principal, False, (action,), "photos/a", values))


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "Policies must be valid JSON and the first byte must be '{'"),
        (" {}", "Policies must be valid JSON and the first byte must be '{'"),
        ("[]", "Policies must be valid JSON and the first byte must be '{'"),
        ('{\n"Id" 1}', "This policy contains invalid Json at line 2, column 6: expecting ':' delimiter"),
        ('{"Statement": NaN}', "This policy contains invalid Json"),
        ('{"Id": "\\ud800", "Statement": []}', "This policy contains invalid Json"),
        ("{}", "Missing required field Statement"),
        ('{"Statement": []}', "Could not parse the policy: Statement is empty!"),
        ('{"Statement": ["a"]}', "Invalid policy syntax."),
        ('{"Statement": [], "Extra": 1}', "Unknown field Extra"),
        ('{"Version": "2020-01-01", "Statement": []}', "The policy must contain a valid version string"),
        ('{"Version": ["2012-10-17"], "Statement": []}', "The policy must contain a valid version string"),
        ('{"Id": 1, "Statement": []}', "The policy must contain a valid Id string"),
        ('{"Statement": [], "Statement": []}', "Statement/policy already has instance of Statement"),
    ],
)
def test_texts_that_are_no_policy(text: str, message: str) -> None:
    with pytest.raises(MalformedPolicy) as caught:
        parse_policy(text, "photos")
    assert str(caught.value) == message


@pytest.mark.parametrize("text", ['{"a":' * 10_000, '{"Statement":' + "[" * 5_000 + "]" * 5_000 + "}"], ids=len)
def test_deep_nesting_is_no_policy(text: str) -> None:
    """The depth at which the JSON parser gives up, and so the message, depends on the version of Python."""
    with pytest.raises(MalformedPolicy):
        parse_policy(text, "photos")


WRONG_CONDITION = "Conditions do not apply to combination of actions and resources in statement"


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"Effect": None}, "Missing required field Effect"),
        ({"Effect": "allow"}, "Invalid effect: allow"),
        ({"Principal": None}, "Missing required field Principal"),
        ({"Action": None}, "Missing required field Action"),
        ({"Resource": None}, "Missing required field Resource"),
        ({"Who": "me"}, "Unknown field Who"),
        ({"Sid": 5}, "Invalid policy syntax."),
        ({"NotPrincipal": "*"}, "Statement/policy already has instance of Principal"),
        ({"Principal": None, "NotPrincipal": "*"}, "Allow with NotPrincipal is not allowed."),
        ({"NotAction": "s3:GetObject"}, "Statement/policy already has instance of Action"),
        ({"Action": ["s3:GetObject", "s3:GetObjects"]}, "Policy has invalid action: s3:GetObjects"),
        ({"Action": "ec2:*"}, "Policy has invalid action: ec2:*"),
        ({"Action": []}, "Policy has invalid action"),
        ({"Action": ["s3:GetObject", 1]}, "Policy has invalid action"),
        ({"Resource": "*"}, "Policy has invalid resource: *. Write arn:aws:s3:::BUCKET/KEY"),
        ({"Resource": "arn:aws:s3:::"}, "Policy has invalid resource"),
        ({"Resource": "arn:aws:s3:::photo/*"}, "Policy has invalid resource"),
        ({"Resource": "arn:aws:s3:::photos2*"}, "Policy has invalid resource"),
        ({"Resource": ["arn:aws:s3:::photos/*", "arn:aws:s3:::other/*"]}, "resource: arn:aws:s3:::other/* is not"),
        ({"Resource": "arn:aws:s3:::photos"}, "s3:GetObject needs a resource such as arn:aws:s3:::photos/*"),
        ({"Action": "s3:ListBucket"}, "Action does not apply to any resource(s) in statement"),
        ({"Action": ["s3:GetObject", "s3:ListBucket"]}, "s3:ListBucket needs a resource such as arn:aws:s3:::photos"),
        ({"Condition": []}, "Invalid policy syntax."),
        ({"Condition": {"Bool": []}}, "Invalid policy syntax."),
        ({"Condition": {"StringIs": {"aws:Referer": "a"}}}, "Invalid Condition type : StringIs"),
        ({"Condition": {"NullIfExists": {"aws:Referer": "true"}}}, "Invalid Condition type : NullIfExists"),
        ({"Condition": {"StringLike": {"aws:SourceVpn": "a"}}}, "Policy has an invalid condition key"),
        ({"Condition": {"StringLike": {"s3:ExistingObjectTag": "a"}}}, "Policy has an invalid condition key"),
        ({"Condition": {"StringLike": {"s3:ExistingObjectTag/": "a"}}}, "Policy has an invalid condition key"),
        ({"Condition": {"StringLike": {"s3:prefix/a": "a"}}}, "Policy has an invalid condition key"),
        ({"Condition": {"StringLike": {"s3:prefix": "a"}}}, WRONG_CONDITION),
        ({"Action": "s3:DeleteObject", "Condition": {"Null": {"s3:ExistingObjectTag/a": "true"}}}, WRONG_CONDITION),
        ({"Condition": {"StringLike": {"aws:Referer": []}}}, "Condition StringLike of aws:referer has no values"),
        ({"Condition": {"IpAddress": {"aws:SourceIp": "10.0.0.0/33"}}}, "Invalid IP address in Conditions"),
        ({"Condition": {"Bool": {"aws:SecureTransport": "no"}}}, "Invalid value in Conditions for operator Bool"),
        ({"Condition": {"DateEquals": {"aws:CurrentTime": "2026-01-01T24:00:00Z"}}}, "Invalid value in Conditions"),
        (
            {"Condition": {"DateLessThan": {"aws:CurrentTime": "tomorrow"}}},
            "Invalid value in Conditions for operator DateLessThan",
        ),
        (
            {"Condition": {"ArnLike": {"aws:PrincipalArn": "arn:aws:iam::acme"}}},
            "Invalid value in Conditions for operator ArnLike",
        ),
        ({"Resource": "arn:aws:s3:::photos/${aws:username"}, "Invalid policy variable in"),
        ({"Resource": "arn:aws:s3:::photos/${aws:SourceIp}"}, "Policy variable ${aws:SourceIp} is not one"),
        ({"Resource": "arn:aws:s3:::photos/" + "?" * 300}, "question marks"),
    ],
)
def test_statements_that_are_refused(changes: dict[str, Any], message: str) -> None:
    with pytest.raises(MalformedPolicy) as caught:
        policy(**changes)
    assert message in str(caught.value)


@pytest.mark.parametrize(
    "principal",
    [
        "acme",
        "",
        None,
        [],
        {},
        {"AWS": []},
        {"AWS": [1]},
        {"AWS": "arn:aws:iam::acme:*"},
        {"AWS": "arn:aws:iam:::user/ann"},
        {"AWS": "arn:aws:iam::acme:group/ann"},
        {"Service": "*"},
        {"Federated": "accounts.example.com"},
        {"CanonicalUser": "*"},
    ],
)
def test_principals_that_are_refused(principal: Any) -> None:
    given = document()
    given["Statement"][0]["Principal"] = principal
    with pytest.raises(MalformedPolicy, match="Invalid principal in policy"):
        parse_policy(json.dumps(given), "photos")


def test_the_size_is_that_of_the_words() -> None:
    listed = [f"arn:aws:s3:::photos/{number}" for number in range(600)]
    text = json.dumps(document(Resource=listed), indent=8)
    assert len(text) > MAX_POLICY_BYTES
    assert judge(parse_policy(text, "photos")) is None
    for long in (json.dumps(document(Resource=listed * 2)), text + " " * 4 * MAX_POLICY_BYTES):
        with pytest.raises(MalformedPolicy, match="maximum allowed size of 20480 bytes"):
            parse_policy(long, "photos")


def test_old_policies_have_no_variables() -> None:
    given = document(Resource="arn:aws:s3:::photos/${aws:username}/*") | {"Version": "2008-10-17"}
    with pytest.raises(MalformedPolicy, match="2012-10-17"):
        parse_policy(json.dumps(given), "photos")


def test_what_is_in_doubt_counts_against_the_caller() -> None:
    condition = {"NotIpAddress": {"aws:SourceIp": "10.0.0.0/8"}}
    for effect in Effect:
        one = policy(Effect=effect.value, Condition=condition)
        assert judge(one, values=lambda _key: UnresolvedCondition.UNKNOWN) is (
            Effect.DENY if effect is Effect.DENY else None
        )
        assert judge(one, values=lambda _key: UnresolvedCondition.SETTLED) is (
            Effect.ALLOW if effect is Effect.ALLOW else None
        )


def test_dates_and_numbers() -> None:
    for operator, wanted, expected in (
        ("DateLessThan", "2026-01-02T00:00:00Z", True),
        ("DateLessThan", "2026-01-01T00:00:00+02:00", False),
        ("DateGreaterThanEquals", "2026-01-01", True),
        ("DateEquals", "2026-01-01T00:00:00.Z", True),
        ("DateLessThan", "2026-01-01T00:00.5Z", True),
        ("DateLessThan", "2026-01-01T00:00:00.5+00:00", True),
        ("DateEquals", 1767225600, True),
        ("DateNotEquals", "1767225600", False),
        ("DateGreaterThan", "2026-01-01", False),
    ):
        one = policy(Condition={operator: {"aws:CurrentTime": wanted}})
        assert (judge(one, values=lambda _key: ("2026-01-01T00:00:00Z",)) is Effect.ALLOW) is expected, operator


def test_pieces_of_arns_are_compared_one_by_one() -> None:
    def values(key: str) -> tuple[str, ...] | None:
        return (principal_arn(ANN),) if key == "aws:principalarn" else ("ann",)

    for wanted, expected in (
        ("arn:aws:iam::other:user/ann", True),
        ("arn:aws:iam::other:user/${aws:username}", True),
        ("arn:*:iam::oth??:*", True),
        ("arn:aws:iam::other*:ann", False),
        ("arn:aws:*::*ann:*", False),
    ):
        for operator, effect in (("ArnLike", expected), ("ArnNotEquals", not expected)):
            one = policy(Condition={operator: {"aws:PrincipalArn": wanted}})
            assert (judge(one, values=values) is Effect.ALLOW) is effect


def test_services_never_ask() -> None:
    one = policy(Principal={"Service": "logging.s3.amazonaws.com"})
    assert judge(one) is None
    assert judge(one, principal=ANN) is None
    assert not one.is_public


@pytest.mark.parametrize(
    ("public", "changes"),
    [
        (True, {}),
        (True, {"Principal": {"AWS": ["arn:aws:iam::other:root", "*"]}}),
        (True, {"Condition": {"StringLike": {"aws:Referer": "https://example.com/*"}}}),
        (True, {"Condition": {"IpAddress": {"aws:SourceIp": ["10.0.0.0/8", "0.0.0.0/1"]}}}),
        (True, {"Condition": {"IpAddress": {"aws:SourceIp": "2000::/3"}}}),
        (True, {"Condition": {"IpAddressIfExists": {"aws:SourceIp": "10.0.0.0/8"}}}),
        (True, {"Condition": {"ForAllValues:StringEquals": {"aws:userid": "7"}}}),
        (True, {"Condition": {"NotIpAddress": {"aws:SourceIp": "10.0.0.0/8"}}}),
        (True, {"Condition": {"StringLike": {"aws:userid": "7*"}}}),
        (False, {"Effect": "Deny"}),
        (False, {"Principal": {"AWS": "arn:aws:iam::other:root"}}),
        (False, {"Condition": {"IpAddress": {"aws:SourceIp": ["10.0.0.0/8", "2001:db8::/32"]}}}),
        (False, {"Condition": {"StringEquals": {"aws:userid": ["7", "8"]}}}),
        (False, {"Condition": {"ArnLike": {"aws:PrincipalArn": "arn:aws:iam::other:user/ann"}}}),
    ],
)
def test_the_meaning_of_public(public: bool, changes: dict[str, Any]) -> None:
    assert policy(**changes).is_public is public


def test_the_catalogue_is_consistent() -> None:
    for key, actions in CONDITION_KEYS.items():
        assert key == key.lower()
        assert actions <= {*ACTIONS, "s3:ListAllMyBuckets"}
        assert actions or not key.startswith("s3:")
    assert all(actions_for_key(f"{key}/a" if key == PRINCIPAL_TAG else key) for key in VARIABLES)


def test_tags_are_asked_for_only_where_they_count() -> None:
    one = policy(Condition={"StringEquals": {"s3:ExistingObjectTag/Team": "a"}})
    assert one.needs_existing_tags(["s3:GetObject"])
    assert not one.needs_existing_tags(["s3:PutObject"])
    assert not one.needs_request_tags(["s3:PutObjectTagging"])
    assert not policy().needs_existing_tags(["s3:GetObject"])
    assert judge(one, values=lambda key: ("a",) if key == "s3:existingobjecttag/Team" else None) is Effect.ALLOW
