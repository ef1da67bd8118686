"""IAM operations on groups and their members."""

from __future__ import annotations

from control.iam.call import Call, Result
from control.iam.users import described as described_user
from control.models import IamGroup
from control.services.iam import groups
from dataplane.access.policy.principals import unique_id


def _described(call: Call, group: IamGroup) -> Result:
    return {
        "Path": group.path,
        "GroupName": group.name,
        "GroupId": unique_id("AGPA", group.pk),
        "Arn": call.arn("group", group),
        "CreateDate": group.created_at,
    }


def create_group(call: Call) -> Result:
    path = call.find("Path") or "/"
    group = groups.create(call.tenant.pk, call.text("GroupName"), path=path, origin=call.origin)
    group.refresh_from_db()
    return {"Group": _described(call, group)}


def get_group(call: Call) -> Result:
    group = call.group()
    members, rest = call.page(group.apps.select_related("tenant"))
    return {"Group": _described(call, group), "Users": [described_user(call, app) for app in members], **rest}


def list_groups(call: Call) -> Result:
    rows = IamGroup.objects.filter(tenant=call.tenant, path__startswith=call.path_prefix())
    found, rest = call.page(rows)
    return {"Groups": [_described(call, group) for group in found], **rest}


def list_groups_for_user(call: Call) -> Result:
    found, rest = call.page(call.user().iam_groups.all())
    return {"Groups": [_described(call, group) for group in found], **rest}


def update_group(call: Call) -> None:
    groups.update(call.group(), name=call.find("NewGroupName"), path=call.find("NewPath"), origin=call.origin)


def delete_group(call: Call) -> None:
    groups.delete(call.group(), origin=call.origin)


def add_user_to_group(call: Call) -> None:
    groups.add(call.group(), call.user(), origin=call.origin)


def remove_user_from_group(call: Call) -> None:
    groups.remove(call.group(), call.user(), origin=call.origin)
