"""Resolves the policy condition keys that describe the parameters and the resource of an IAM or STS call."""

from __future__ import annotations

from typing import Final

from control.iam.call import IamCall
from control.iam.providers import provider_of
from control.iam.resource_types import IamResourceType
from control.models import App, IamPolicy, IamRole, OpenIdProvider
from dataplane.access.policy.patterns import ConditionLookup, UnresolvedCondition
from dataplane.errors import InvalidArgument, NoSuchResource

Resource = App | IamRole | IamPolicy | OpenIdProvider

CREATES_RESOURCE: Final = frozenset(
    ("CreateUser", "CreateGroup", "CreateRole", "CreatePolicy", "CreateOpenIDConnectProvider")
)
"""The operations whose resource does not exist yet."""
_SETS_TAGS: Final = frozenset(
    (
        "GetFederationToken",
        *(
            f"{verb}{kind}"
            for verb in ("Create", "Tag")
            for kind in ("User", "Role", "Policy", "OpenIDConnectProvider")
        ),
    )
)
_SETS_BOUNDARY: Final = frozenset(
    ("CreateUser", "CreateRole", "PutUserPermissionsBoundary", "PutRolePermissionsBoundary")
)


def call_values(call: IamCall, operation: str) -> ConditionLookup:
    """Return a function that looks up the values of policy condition keys for an IAM or STS call.

    Request parameters that `operation` does not use are ignored.
    """

    def values(key: str) -> tuple[str, ...] | UnresolvedCondition | None:
        name, _, tag = key.partition("/")
        found: str | None
        match name:
            case "aws:tagkeys":
                return tuple(call.texts("TagKeys") if operation.startswith("Untag") else _new_tags(call, operation))
            case "aws:requesttag":
                found = _new_tags(call, operation).get(tag)
            case "aws:resourcetag" | "iam:resourcetag":
                resource = None if operation in CREATES_RESOURCE else _resource(call)
                found = None if resource is None else resource.tags.get(tag)
            case "iam:policyarn":
                found = call.find("PolicyArn") if operation.startswith(("Attach", "Detach")) else None
            case "iam:permissionsboundary":
                found = call.find("PermissionsBoundary") if operation in _SETS_BOUNDARY else _boundary_arn(call)
            case _:
                other: ConditionLookup = call.values
                return other(key)
        return None if found is None else (found,)

    return values


def _new_tags(call: IamCall, operation: str) -> dict[str, str]:
    return call.tags() if operation in _SETS_TAGS else {}


def _boundary_arn(call: IamCall) -> str | None:
    resource = _resource(call)
    boundary = resource.boundary if isinstance(resource, App | IamRole) else None
    return None if boundary is None else call.arn("policy", boundary)


def _resource(call: IamCall) -> Resource | None:
    """Return the existing resource that the call is about, if it is of a kind that has tags."""
    try:
        match call.subject:
            case IamResourceType.USER:
                return call.user_or_caller()
            case IamResourceType.ROLE:
                return call.role()
            case IamResourceType.POLICY:
                return call.policy()
            case IamResourceType.PROVIDER:
                return provider_of(call)
            case _:
                return None
    except InvalidArgument, NoSuchResource:
        return None
