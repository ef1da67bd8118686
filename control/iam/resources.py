"""Determines the resources on which an IAM call needs permission."""

from __future__ import annotations

from typing import Any

from control.iam.call import IamCall
from control.iam.condition_values import CREATES_RESOURCE
from control.iam.providers import provider_arn
from control.iam.resource_types import IamResourceType
from control.services.iam.named_entities import APPS, GROUPS, ROLES
from dataplane.errors import NoSuchResource


def resource_arns(call: IamCall, operation: str) -> list[str]:
    """Return the ARNs on which the caller needs permission, from the parameters that the operation's handler uses."""
    prefix = f"arn:aws:iam::{call.account}:"
    match call.subject:
        case IamResourceType.USER | IamResourceType.GROUP | IamResourceType.ROLE as subject:
            return [f"{prefix}{subject.value}{name}" for name in _identity_names(call, operation)]
        case IamResourceType.POLICY if operation == "CreatePolicy":
            return [f"{prefix}policy{call.find('Path') or '/'}{call.find('PolicyName') or ''}"]
        case IamResourceType.POLICY:
            return [call.find("PolicyArn") or f"{prefix}policy/"]
        case IamResourceType.PROVIDER if operation == "CreateOpenIDConnectProvider":
            return [provider_arn(call.account, call.find("Url") or "")]
        case IamResourceType.PROVIDER:
            return [call.find("OpenIDConnectProviderArn") or f"{prefix}oidc-provider/"]
        case IamResourceType.ACCOUNT:
            return [f"{prefix}*"]


def _identity_names(call: IamCall, operation: str) -> list[str]:
    """Return the path and name of the targeted user, group or role and, for a rename, its new path and name.

    The current path is looked up, because callers omit it.
    """
    parameter = {
        IamResourceType.USER: "UserName",
        IamResourceType.GROUP: "GroupName",
        IamResourceType.ROLE: "RoleName",
    }[call.subject]
    rows: Any = {IamResourceType.USER: APPS, IamResourceType.GROUP: GROUPS, IamResourceType.ROLE: ROLES}
    name = call.find(parameter) or call.principal.app_name
    if operation in CREATES_RESOURCE:
        return [f"{call.find('Path') or '/'}{name}"]
    try:
        row = rows[call.subject].get(call.principal.tenant_id, name)
    except NoSuchResource:
        path = "/"
    else:
        path, name = row.path, row.name
    if operation in ("UpdateUser", "UpdateGroup"):
        return [path + name, (call.find("NewPath") or path) + (call.find(f"New{parameter}") or name)]
    return [path + name]
