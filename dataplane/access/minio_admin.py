"""Translates the `admin:` actions of MinIO's policies, and decides calls of its admin API.

A call is allowed by its `admin:` action or by the equivalent IAM actions, and a Deny of either refuses it. A stored
policy has `minio-admin:NAME` for each action that it allows at MinIO, and only this exact spelling allows a call.
Otherwise, an AWS policy that allows everything except `iam:*` would allow the administration of users.
A policy with `admin:*` must therefore be stored again to gain an action that is added here.
"""

from __future__ import annotations

import enum
import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from fnmatch import fnmatchcase
from typing import Any, Final

from dataplane.access.decide import is_unrestricted
from dataplane.access.policy.conditions import Effect
from dataplane.access.policy.document import Policy, PolicyRequest
from dataplane.access.policy.identity import IdentityPolicies, parse_identity_policy
from dataplane.access.policy.minio import as_list, effective_identity_policy
from dataplane.access.policy.parse import load_document
from dataplane.access.policy.patterns import ConditionLookup
from dataplane.contracts.principals import Principal

_ALL_BUCKETS: Final = "arn:aws:s3:::*"
_STORED_PREFIX: Final = "minio-"


class AdminAction(enum.StrEnum):
    """The actions that the supported routes need. Other `admin:` actions have no effect."""

    CREATE_USER = "admin:CreateUser"
    GET_USER = "admin:GetUser"
    LIST_USERS = "admin:ListUsers"
    ENABLE_USER = "admin:EnableUser"
    DELETE_USER = "admin:DeleteUser"
    ADD_USER_TO_GROUP = "admin:AddUserToGroup"
    GET_GROUP = "admin:GetGroup"
    LIST_GROUPS = "admin:ListGroups"
    ENABLE_GROUP = "admin:EnableGroup"
    CREATE_POLICY = "admin:CreatePolicy"
    GET_POLICY = "admin:GetPolicy"
    LIST_POLICIES = "admin:ListUserPolicies"
    DELETE_POLICY = "admin:DeletePolicy"
    ATTACH_POLICY = "admin:AttachUserOrGroupPolicy"
    UPDATE_POLICY_ASSOCIATION = "admin:UpdatePolicyAssociation"
    CREATE_SERVICE_ACCOUNT = "admin:CreateServiceAccount"
    LIST_SERVICE_ACCOUNTS = "admin:ListServiceAccounts"
    UPDATE_SERVICE_ACCOUNT = "admin:UpdateServiceAccount"
    REMOVE_SERVICE_ACCOUNT = "admin:RemoveServiceAccount"
    SET_BUCKET_QUOTA = "admin:SetBucketQuota"
    GET_BUCKET_QUOTA = "admin:GetBucketQuota"
    SERVER_INFO = "admin:ServerInfo"
    DATA_USAGE_INFO = "admin:DataUsageInfo"
    PROMETHEUS = "admin:Prometheus"
    SERVER_TRACE = "admin:ServerTrace"
    CONSOLE_LOG = "admin:ConsoleLog"
    HEAL = "admin:Heal"
    SET_TIER = "admin:SetTier"
    LIST_TIER = "admin:ListTier"


def policy_document(*statements: dict[str, Any]) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def _allow(*actions: str) -> dict[str, Any]:
    return {"Effect": "Allow", "Action": actions, "Resource": ["arn:aws:s3:::*"]}


_DIAGNOSTICS: Final = (
    "BandwidthMonitor", "ConsoleLog", "OBDInfo", "Profiling", "Prometheus", "ServerInfo", "ServerTrace", "TopLocksInfo",
)  # fmt: skip
BUILT_IN_POLICIES: Final[Mapping[str, str]] = {
    "consoleAdmin": policy_document(
        {"Effect": "Allow", "Action": ["admin:*"]}, {"Effect": "Allow", "Action": ["kms:*"]}, _allow("s3:*")
    ),
    "diagnostics": policy_document(_allow(*(f"admin:{name}" for name in _DIAGNOSTICS))),
    "readonly": policy_document(_allow("s3:GetBucketLocation", "s3:GetObject")),
    "readwrite": policy_document(_allow("s3:*")),
    "writeonly": policy_document(_allow("s3:PutObject")),
}
DENY_EVERYTHING: Final = policy_document({"Effect": "Deny", "Action": "*", "Resource": "*"})


def effective_policy(text: str) -> str:
    """Return the IAM document that means at Anvil what `text` means at MinIO. Raises `MalformedPolicy`."""
    effective = effective_identity_policy(text)
    effective.statements = [_with_stored_actions(item) for item in effective.statements]
    parse_identity_policy(effective.text)
    return effective.text


def statements_of(text: str) -> list[dict[str, Any]]:
    return as_list(load_document(text.strip()).get("Statement"))


def _with_stored_actions(item: dict[str, Any]) -> dict[str, Any]:
    """Expand the `admin:` actions of an Allow. The translation keeps them in statements without other actions."""
    patterns = [name.lower() for name in item["Action"] if name.lower().startswith("admin:")]
    names = [_STORED_PREFIX + name for name in AdminAction if any(fnmatchcase(name.lower(), each) for each in patterns)]
    return {**item, "Action": names, "Resource": "*"} if names and item["Effect"] == "Allow" else item


def allows_admin_call(
    principal: Principal,
    action: AdminAction,
    equivalent: Sequence[PolicyRequest],
    values: ConditionLookup,
    *,
    on_own_account: bool,
) -> bool:
    """Decide a call. `equivalent` holds the IAM requests that together have the same effect."""
    written = PolicyRequest(principal, True, (action.value,), _ALL_BUCKETS, values)
    stored = replace(written, actions=(_STORED_PREFIX + action,))
    policies = _policies(principal)
    for policy in (policies.own, *policies.limits):
        if any(policy.evaluate(request) is Effect.DENY for request in (written, stored, *equivalent)):
            return False

    def allows(policy: Policy) -> bool:
        return _naming_statements(policy, action).evaluate(stored) is Effect.ALLOW or (
            bool(equivalent) and all(policy.evaluate(request) is Effect.ALLOW for request in equivalent)
        )

    implicit = _has_full_grant(principal) or (on_own_account and has_self_service(principal))
    return (implicit or allows(policies.own)) and all(map(allows, policies.limits))


def might_allow_admin_call(principal: Principal, actions: Sequence[AdminAction], iam_actions: Sequence[str]) -> bool:
    """Return whether a call could be allowed for any target. This check precedes the costly decryption of its body."""

    def might_allow(policy: Policy) -> bool:
        return any(_naming_statements(policy, action).statements for action in actions) or any(
            statement.effect is Effect.ALLOW and any(map(statement.matches_action, iam_actions))
            for statement in policy.statements
        )

    policies = _policies(principal)
    return (_has_full_grant(principal) or might_allow(policies.own)) and all(map(might_allow, policies.limits))


def has_self_service(principal: Principal) -> bool:
    """Return whether the caller may manage its own keys without an Allow, as a MinIO user with any policy may.

    This applies to the key that has the user's name and to service accounts. Other keys and sessions need an Allow.
    """
    is_minio_key = principal.access_key == principal.app_name or principal.service_account is not None
    return is_minio_key and principal.session is None and bool(_policies(principal).own.statements)


def _naming_statements(policy: Policy, action: AdminAction) -> Policy:
    """Return the Allow statements that name the action without a wildcard."""
    name = (_STORED_PREFIX + action).lower()
    naming = (
        statement
        for statement in policy.statements
        if statement.effect is Effect.ALLOW
        and not statement.not_actions
        and any(pattern.tokens == (name,) for pattern in statement.actions)
    )
    return Policy(tuple(naming), is_public=False)


def _policies(principal: Principal) -> IdentityPolicies:
    policies = principal.policies or IdentityPolicies()
    assert isinstance(policies, IdentityPolicies), "the admin API does not accept bearer tokens"
    return policies


def _has_full_grant(principal: Principal) -> bool:
    return is_unrestricted(replace(principal, policies=None))
