"""IAM operations on roles and their trust policies."""

from __future__ import annotations

from urllib.parse import quote

from control.iam.call import Call, Result, tag_list
from control.iam.users import boundary
from control.models import IamRole
from control.services.iam import roles
from dataplane.access.policy.principals import unique_id


def _described(call: Call, role: IamRole) -> Result:
    """Return the fields of a role that appear in listings."""
    return {
        "Path": role.path,
        "RoleName": role.name,
        "RoleId": unique_id("AROA", role.pk),
        "Arn": call.arn("role", role),
        "CreateDate": role.created_at,
        "AssumeRolePolicyDocument": quote(role.trust_policy, safe=""),
        **({"Description": role.description} if role.description else {}),
        "MaxSessionDuration": role.max_session_seconds,
    }


def _whole(call: Call, role: IamRole) -> Result:
    tags = {"Tags": tag_list(role.tags)} if role.tags else {}
    return {"Role": {**_described(call, role), **boundary(call, role.boundary), **tags}}


def create_role(call: Call) -> Result:
    role = roles.create(
        call.tenant.pk,
        call.text("RoleName"),
        call.text("AssumeRolePolicyDocument"),
        path=call.find("Path") or "/",
        description=call.find("Description") or "",
        max_session_seconds=call.number("MaxSessionDuration", 3600),
        tags=call.tags(),
        boundary=call.policy("PermissionsBoundary") if call.find("PermissionsBoundary") else None,
        accountless=bool(call.deployment.accountless_tenant),
        origin=call.origin,
    )
    role.refresh_from_db()
    return _whole(call, role)


def get_role(call: Call) -> Result:
    return _whole(call, call.role())


def list_roles(call: Call) -> Result:
    rows = IamRole.objects.filter(tenant=call.tenant, path__startswith=call.path_prefix())
    found, rest = call.page(rows)
    return {"Roles": [_described(call, role) for role in found], **rest}


def update_role(call: Call) -> Result:
    """Update a role's description and maximum session duration. Like AWS, return an empty result element."""
    role = call.role()
    seconds = call.number("MaxSessionDuration", role.max_session_seconds)
    roles.update(role, description=call.find("Description"), max_session_seconds=seconds, origin=call.origin)
    return {}


def update_role_description(call: Call) -> Result:
    return _whole(call, roles.update(call.role(), description=call.find("Description") or "", origin=call.origin))


def update_assume_role_policy(call: Call) -> None:
    text, accountless = call.text("PolicyDocument"), bool(call.deployment.accountless_tenant)
    roles.update(call.role(), trust_policy=text, accountless=accountless, origin=call.origin)


def delete_role(call: Call) -> None:
    roles.delete(call.role(), origin=call.origin)


def tag_role(call: Call) -> None:
    role = call.role()
    roles.update(role, tags={**role.tags, **call.tags()}, origin=call.origin)


def untag_role(call: Call) -> None:
    role, gone = call.role(), call.texts("TagKeys")
    kept = {key: value for key, value in role.tags.items() if key not in gone}
    roles.update(role, tags=kept, origin=call.origin)


def list_role_tags(call: Call) -> Result:
    return call.page_of_tags(call.role().tags)


def list_instance_profiles_for_role(call: Call) -> Result:
    """Return an empty list. Anvil has no instance profiles, but tools list them before deleting a role."""
    call.role()
    return {"InstanceProfiles": [], "IsTruncated": False}
