"""IAM operations on inline policies, attached policies and permissions boundaries of users, groups and roles."""

from __future__ import annotations

from urllib.parse import quote

from control.iam.call import Call, Result
from control.iam.resource_types import Subject
from control.models import App, IamRole
from control.services.iam import identity_policies

_NAMES = {Subject.USER: "UserName", Subject.GROUP: "GroupName", Subject.ROLE: "RoleName"}


def put_policy(call: Call) -> None:
    identity_policies.put_inline(call.owner(), call.text("PolicyName"), call.text("PolicyDocument"), origin=call.origin)


def get_policy(call: Call) -> Result:
    owner = call.owner()
    row = identity_policies.inline(owner, call.text("PolicyName"))
    return {_NAMES[call.subject]: owner.name, "PolicyName": row.name, "PolicyDocument": quote(row.text, safe="")}


def delete_policy(call: Call) -> None:
    identity_policies.delete_inline(call.owner(), call.text("PolicyName"), origin=call.origin)


def list_policies(call: Call) -> Result:
    found, rest = call.page(call.owner().inline_policies.all())
    return {"PolicyNames": [row.name for row in found], **rest}


def attach_policy(call: Call) -> None:
    identity_policies.attach(call.owner(), call.policy(), origin=call.origin)


def detach_policy(call: Call) -> None:
    identity_policies.detach(call.owner(), call.policy(), origin=call.origin)


def list_attached_policies(call: Call) -> Result:
    found, rest = call.page(call.owner().policies.filter(path__startswith=call.path_prefix()))
    listed = [{"PolicyName": policy.name, "PolicyArn": call.arn("policy", policy)} for policy in found]
    return {"AttachedPolicies": listed, **rest}


def put_boundary(call: Call) -> None:
    identity_policies.set_boundary(_bounded(call), call.policy("PermissionsBoundary"), origin=call.origin)


def delete_boundary(call: Call) -> None:
    identity_policies.set_boundary(_bounded(call), None, origin=call.origin)


def _bounded(call: Call) -> App | IamRole:
    return call.user() if call.subject is Subject.USER else call.role()
