"""Admin operations on groups.

MinIO denies everything to the members of a disabled group. Here, such a group has an inline policy with that effect,
which nodes of older versions also enforce.
"""

from __future__ import annotations

from typing import Any, Final

from control.iam.minio.call import MAX_LINKS, AdminCall, parse_status
from control.iam.minio.policies import attached_names
from control.models import IamGroup
from control.services.iam import groups, identity_policies
from dataplane.access.minio_admin import DENY_EVERYTHING
from dataplane.contracts.minio_admin import MinioAdminError

DISABLING_POLICY: Final = "MinioGroupDisabled"


def update_group_members(call: AdminCall) -> None:
    """Add members to a group, which is created if necessary, or remove members, or delete an empty group."""
    name, members = call.fields.text("group"), call.fields.texts("members")
    if not call.fields.flag("isRemove"):
        group = call.tenant.iam_groups.filter(name=name).first()
        call.require("AddUserToGroup", *(() if group else ("CreateGroup",)), GroupName=name)
        group = group or groups.create(call.tenant.pk, name, path="/", origin=call.origin)
        for member in members:
            groups.add(group, call.user(member), origin=call.origin, limit=MAX_LINKS)
    elif members:
        call.require("RemoveUserFromGroup", GroupName=name)
        group = call.group(name)
        for member in members:
            groups.remove(group, call.user(member), origin=call.origin)
    else:
        call.require("DeleteGroup", GroupName=name)
        _delete(call, call.group(name))


def _delete(call: AdminCall, group: IamGroup) -> None:
    if group.apps.exists():
        raise MinioAdminError(400, "XMinioAdminGroupNotEmpty", f"Remove the members of the group {group.name!r} first.")
    for policy in group.policies.all():
        identity_policies.detach(group, policy, origin=call.origin)
    for inline in group.inline_policies.all():
        identity_policies.delete_inline(group, inline.name, origin=call.origin)
    groups.delete(group, origin=call.origin)


def group_info(call: AdminCall) -> dict[str, Any]:
    call.require(GroupName=call.parameter("group"))
    group = call.group(call.parameter("group"))
    enabled = _is_enabled(group)
    return {
        "name": group.name,
        "status": "enabled" if enabled else "disabled",
        "members": list(group.apps.values_list("name", flat=True)),
        # MinIO hides the policies of a disabled group, but the importer must compare them.
        "policy": ",".join(attached_names(group)) if enabled or call.request.is_anvil_client else "",
        "updatedAt": group.created_at,
    }


def list_groups(call: AdminCall) -> list[str]:
    call.require()
    return list(call.tenant.iam_groups.values_list("name", flat=True))


def set_group_status(call: AdminCall) -> None:
    name, enabled = call.parameter("group"), parse_status(call.parameter("status"))
    call.require("DeleteGroupPolicy" if enabled else "PutGroupPolicy", GroupName=name)
    group = call.group(name)
    if enabled == _is_enabled(group):
        return
    if enabled:
        identity_policies.delete_inline(group, DISABLING_POLICY, origin=call.origin)
    else:
        identity_policies.put_inline(group, DISABLING_POLICY, DENY_EVERYTHING, origin=call.origin)


def _is_enabled(group: IamGroup) -> bool:
    return not group.inline_policies.filter(name=DISABLING_POLICY, text=DENY_EVERYTHING).exists()
