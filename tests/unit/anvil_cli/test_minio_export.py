"""The parts of a MinIO export that must not be imported, and policies that have no translation."""

from __future__ import annotations

import json
from collections import defaultdict
from typing import Any

import pytest

from anvil_cli.minio_import.entities import SourceEntity
from anvil_cli.minio_import.source import parse_export
from dataplane.access.policy.identity import parse_identity_policy
from dataplane.access.policy.minio import translate_identity_policy
from dataplane.errors import MalformedPolicy
from tests.support.programs.minio_access import document, rule


def service_account(caller: str = "boss", **fields: Any) -> SourceEntity:
    account = {"parent": "boss", "secretKey": "s3cret-key", "status": "on", **fields}
    [entity] = parse_export(defaultdict(dict, svcaccts={"key": account}), caller, "fingerprints").entities.values()
    return entity


def test_only_the_root_users_own_accounts_get_its_rights() -> None:
    assert not service_account().refusal
    assert "not a MinIO user" in service_account(parent="uid=ada,dc=example").refusal
    assert "root key" in service_account(caller="key").refusal
    assert "identity provider" in service_account(claims={"ldapUser": "boss"}).refusal
    assert "name" in service_account(sessionPolicy=document(rule("Deny", "*", "${aws:username}"))).refusal


def test_an_empty_policy_restricts_a_key_although_old_exports_have_no_claims() -> None:
    assert "Deny" in service_account(claims=None, sessionPolicy=document()).fields["document"]
    assert "document" not in service_account(claims=None, sessionPolicy={"Version": "", "Statement": None}).fields


def test_expiration_and_secrecy() -> None:
    assert service_account(expiration="2001-01-01T00:00:00.123456789Z").is_expired
    for never in ("1970-01-01T00:00:00Z", "0001-01-01T00:00:00Z", None):
        assert not service_account(expiration=never).is_expired
    assert "s3cret" not in repr(service_account())


@pytest.mark.parametrize(
    ("statement", "named"),
    [
        (rule("Deny", "*", "${ldap:username}/*"), "ldap:username"),
        (rule("Deny", "*", Condition={"StringEquals": {"aws:groups": "guests"}}), "aws:groups"),
        (rule("Deny", "*", Condition={"StringEquals": {"aws:principaltype": "User"}}), "aws:principaltype"),
        (rule("Deny", "GetObjetc"), "GetObjetc"),
        (rule("Deny", "*", "", Resource="arn:aws:s3:*:*:photos"), "photos"),
        (rule("Deny", "*", Condition=["text"]), "Condition"),
        (rule("Allow", "*", Condition=False), "Condition"),
        ("text", "Statement"),
    ],
)
def test_a_policy_without_a_translation_is_refused_whole(statement: Any, named: str) -> None:
    with pytest.raises(MalformedPolicy, match=named):
        translate_identity_policy(json.dumps(document(rule("Allow", "*"), statement)))


@pytest.mark.parametrize("actions", [{"Action": "*"}, {"NotAction": "s3:GetObject"}])
def test_wildcards_do_not_reach_services_that_minio_lacks(actions: dict[str, str]) -> None:
    text = translate_identity_policy(json.dumps(document({"Effect": "Allow", "Resource": "*", **actions})))
    statements = parse_identity_policy(text).statements
    for action in ("iam:CreateUser", "sts:AssumeRole", "s3vectors:PutVectors", "s3:PutObject"):
        assert any(each.matches_action(action) for each in statements) == action.startswith("s3:")
