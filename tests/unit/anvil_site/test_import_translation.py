"""Lifecycle rules and policies of other stores, as an import translates them."""

from __future__ import annotations

import json
from typing import Any

import pytest

from anvil_cli.s3_import.documents import parse
from anvil_cli.s3_import.lifecycle import lifecycle_text, translate_rules
from anvil_cli.s3_import.policies import translate_policy
from dataplane.lifecycle.rules import LifecycleRule, RuleFilter
from s3gateway.http.errors import S3Error
from s3gateway.shapes.rules.lifecycle import parse_lifecycle
from s3gateway.xml import reader

EXPIRE = "<Expiration><Days>9</Days></Expiration>"
TAG = "<Tag><Key>a</Key><Value>b</Value></Tag>"


def imported_rule(content: str) -> tuple[LifecycleRule, list[str]]:
    source = (
        f"<LifecycleConfiguration><Rule><ID>r</ID><Status>Enabled</Status>{content}</Rule></LifecycleConfiguration>"
    )
    translated = translate_rules(parse(source))
    text = lifecycle_text(translated.rules) or ""
    return parse_lifecycle(reader.parse(text.encode()), None, str).rules[0], translated.left_out


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ("", RuleFilter()),
        ("<Prefix>a&#13;&amp; </Prefix>", RuleFilter("a\r& ")),
        ("<Prefix>logs/</Prefix><Filter/>", RuleFilter("logs/")),
        (f"<Prefix/><Filter><And>{TAG}</And></Filter>", RuleFilter(tags=(("a", "b"),))),
    ],
)
def test_a_rule_selects_the_same_objects(given: str, expected: RuleFilter) -> None:
    rule, left_out = imported_rule(given + EXPIRE)
    assert (rule.filter, left_out) == (expected, [])


@pytest.mark.parametrize(
    "given", ["<Filter><Suffix>.tmp</Suffix></Filter>", f"<Prefix>a</Prefix><Filter>{TAG}</Filter>"]
)
def test_a_condition_is_never_dropped_from_a_rule(given: str) -> None:
    with pytest.raises(S3Error):
        imported_rule(given + EXPIRE)


def test_a_rule_survives_minios_omission_of_zero_days() -> None:
    rule, left_out = imported_rule(f"<Transition><StorageClass>GLACIER</StorageClass></Transition>{EXPIRE}")
    assert ([each.days for each in rule.transitions], left_out) == ([0], [])


def test_a_transition_to_a_tier_is_left_out() -> None:
    rule, [left_out] = imported_rule(
        f"<Transition><Days>1</Days><StorageClass>WARM</StorageClass></Transition>{EXPIRE}"
    )
    assert (rule.transitions, rule.expiration and rule.expiration.days) == ((), 9)
    assert "'WARM'" in left_out


@pytest.mark.parametrize(
    "who",
    [
        {"Principal": {"AWS": ["*", "arn:aws:iam::partner:root"]}},
        {"NotPrincipal": {"AWS": "arn:aws:iam::partner:root"}},
        {"Principal": "*", "Condition": {"StringEquals": {"aws:PrincipalAccount": "partner"}}},
        {"Principal": "*", "Resource": "arn:aws:s3:::b/home/${aws:username}/*"},
    ],
)
def test_identities_of_the_source_are_denied_but_never_allowed(who: dict[str, Any]) -> None:
    allow, deny = ({"Effect": effect, "Action": "s3:*", "Resource": "*", **who} for effect in ("Allow", "Deny"))
    policy = translate_policy(json.dumps({"Statement": [allow, deny]}))
    assert (policy.statements, len(policy.left_out)) == ([deny], 1)


@pytest.mark.parametrize(
    "exemption",
    [
        {"NotPrincipal": {"AWS": "arn:aws:iam::acme:user/alice"}},
        {"Principal": "*", "Condition": {"StringNotEquals": {"aws:username": "alice"}}},
    ],
)
def test_an_allow_that_relies_on_an_exemption_is_left_out(exemption: dict[str, Any]) -> None:
    allow = {"Effect": "Allow", "Principal": "*", "Action": "s3:*", "Resource": "*"}
    deny = {"Effect": "Deny", "Action": "s3:*", "Resource": "*", **exemption}
    policy = translate_policy(json.dumps({"Statement": [allow, deny]}))
    assert (policy.statements, len(policy.left_out)) == ([deny], 1)


def test_no_write_is_allowed_while_a_deny_of_writes_waits() -> None:
    statements = [
        {"Effect": effect, "Principal": "*", "Action": actions, "Resource": "*"}
        for effect, actions in (
            ("Deny", ["s3:GetObject", "s3:PutObject"]),
            ("Allow", "s3:GetObject"),
            ("Allow", "s3:*"),
            ("Deny", "s3:PutObject"),
        )
    ]
    assert translate_policy(json.dumps({"Statement": statements})).without_writes() == statements[:2]
