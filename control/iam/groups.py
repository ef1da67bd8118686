"""IAM operations on groups and their members."""

from __future__ import annotations

from control.iam.call import IamCall, IamResult
from control.iam.users import describe_user as described_user
from control.models import IamGroup
from control.services.iam import groups
from dataplane.access.policy.principals import unique_id


def _describe_group(call: IamCall, group: IamGroup) -> IamResult:
    return {
        "Path": group.path,
        "GroupName": group.name,
        "GroupId": unique_id("AGPA", group.pk),
        "Arn": call.arn("group", group),
        "CreateDate": group.created_at,
    }


def create_group(call: IamCall) -> IamResult:
    path = call.find("Path") or "/"
    group = groups.create(call.tenant.pk, call.text("GroupName"), path=path, origin=call.origin)
    group.refresh_from_db()
    return {"Group": _describe_group(call, group)}


def get_group(call: IamCall) -> IamResult:
    group = call.group()
    members, pagination = call.page(group.apps.select_related("tenant"))
    return {
        "Group": _describe_group(call, group),
        "Users": [described_user(call, app) for app in members],
        **pagination,
    }


def list_groups(call: IamCall) -> IamResult:
    rows = IamGroup.objects.filter(tenant=call.tenant, path__startswith=call.path_prefix())
    found, pagination = call.page(rows)
    return {"Groups": [_describe_group(call, group) for group in found], **pagination}


def list_groups_for_user(call: IamCall) -> IamResult:
    found, pagination = call.page(call.user().iam_groups.all())
    return {"Groups": [_describe_group(call, group) for group in found], **pagination}


def update_group(call: IamCall) -> None:
    groups.update(call.group(), name=call.find("NewGroupName"), path=call.find("NewPath"), origin=call.origin)


def delete_group(call: IamCall) -> None:
    groups.delete(call.group(), origin=call.origin)


def add_user_to_group(call: IamCall) -> None:
    groups.add(call.group(), call.user(), origin=call.origin)


def remove_user_from_group(call: IamCall) -> None:
    groups.remove(call.group(), call.user(), origin=call.origin)
