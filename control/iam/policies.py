"""IAM operations on a tenant's managed policies and on the supported AWS managed policies."""

from __future__ import annotations

import re
from collections.abc import Sequence
from urllib.parse import quote

from django.db.models import Q

from control.iam.call import IamCall, IamResult, ListingPosition, tag_list
from control.models import App, IamGroup, IamPolicy, IamPolicyVersion, IamRole
from control.services.iam import managed_policies
from control.services.iam.aws_policies import AWS_POLICIES
from dataplane.access.policy.principals import unique_id
from dataplane.errors import InvalidArgument

Entity = tuple[str, IamResult]
"""An entity that uses a policy: its type (User, Group or Role) and its response fields."""

_SCOPES = ("All", "AWS", "Local")
_ENTITIES = ("User", "Role", "Group", "LocalManagedPolicy", "AWSManagedPolicy")
_MAX_VERSIONS = 10**9
_VERSION = re.compile(r"v([1-9][0-9]{0,8})(?:\.[A-Za-z0-9-]*)?")


def _describe_policies(call: IamCall, policies: Sequence[IamPolicy]) -> list[IamResult]:
    attachments = managed_policies.count_attachments(policies, call.principal.tenant_id)
    boundaries = managed_policies.count_boundaries(policies, call.principal.tenant_id)
    return [
        {
            "PolicyName": policy.name,
            "PolicyId": unique_id("ANPA", policy.pk),
            "Arn": call.arn("policy", policy),
            "Path": policy.path,
            "DefaultVersionId": f"v{policy.default_version}",
            "AttachmentCount": attachments[policy.pk],
            "PermissionsBoundaryUsageCount": boundaries[policy.pk],
            "IsAttachable": True,
            "CreateDate": policy.created_at,
            "UpdateDate": policy.updated_at,
        }
        for policy in policies
    ]


def create_policy(call: IamCall) -> IamResult:
    policy = managed_policies.create(
        call.tenant.pk,
        call.text("PolicyName"),
        call.text("PolicyDocument"),
        path=call.find("Path") or "/",
        description=call.find("Description") or "",
        tags=call.tags(),
        origin=call.origin,
    )
    policy.refresh_from_db()
    return {"Policy": {**_describe_policies(call, [policy])[0], **_tags(policy)}}


def get_policy(call: IamCall) -> IamResult:
    policy = call.policy()
    description = {"Description": policy.description} if policy.description else {}
    return {"Policy": {**_describe_policies(call, [policy])[0], **description, **_tags(policy)}}


def list_policies(call: IamCall) -> IamResult:
    where = _one_of(call, "Scope", _SCOPES) or "All"
    own, of_aws = Q(tenant=call.tenant), Q(tenant=None)
    if where != "Local":
        for name in AWS_POLICIES:
            managed_policies.get_aws_policy(name)
    rows = IamPolicy.objects.filter({"All": own | of_aws, "AWS": of_aws, "Local": own}[where])
    rows = rows.filter(path__startswith=call.path_prefix())
    tenant, usage = call.tenant, _usage(call)
    if usage == "PermissionsBoundary":
        rows = rows.filter(Q(bounded_apps__tenant=tenant) | Q(bounded_roles__tenant=tenant)).distinct()
    elif usage or call.flag("OnlyAttached"):
        rows = rows.filter(Q(apps__tenant=tenant) | Q(groups__tenant=tenant) | Q(roles__tenant=tenant)).distinct()
    found, pagination = call.page(rows)
    return {"Policies": _describe_policies(call, found), **pagination}


def delete_policy(call: IamCall) -> None:
    managed_policies.delete(call.policy(), origin=call.origin)


def _version(policy: IamPolicy, row: IamPolicyVersion) -> IamResult:
    return {
        "VersionId": f"v{row.number}",
        "IsDefaultVersion": row.number == policy.default_version,
        "CreateDate": row.created_at,
    }


def create_policy_version(call: IamCall) -> IamResult:
    policy = call.policy()
    row = managed_policies.add_version(
        policy, call.text("PolicyDocument"), as_default=call.flag("SetAsDefault"), origin=call.origin
    )
    row.refresh_from_db()
    policy.refresh_from_db()
    return {"PolicyVersion": _version(policy, row)}


def get_policy_version(call: IamCall) -> IamResult:
    policy, number = call.policy(), _version_number(call)
    if policy.tenant_id is None:
        fields = {"VersionId": "v1", "IsDefaultVersion": True, "CreateDate": policy.created_at}
    else:
        fields = _version(policy, managed_policies.version(policy, number))
    return {"PolicyVersion": {"Document": quote(managed_policies.text_of(policy, number), safe=""), **fields}}


def list_policy_versions(call: IamCall) -> IamResult:
    policy = call.policy()
    if policy.tenant_id is None:
        listed = {("", 0): {"VersionId": "v1", "IsDefaultVersion": True, "CreateDate": policy.created_at}}
    else:
        listed = {("", _MAX_VERSIONS - row.number): _version(policy, row) for row in policy.versions.all()}
    found, pagination = call.page_of(listed)  # The newest version comes first.
    return {"Versions": found, **pagination}


def delete_policy_version(call: IamCall) -> None:
    managed_policies.delete_version(call.policy(), _version_number(call), origin=call.origin)


def set_default_policy_version(call: IamCall) -> None:
    managed_policies.set_default(call.policy(), _version_number(call), origin=call.origin)


def _version_number(call: IamCall) -> int:
    given = call.text("VersionId")
    match = _VERSION.fullmatch(given)
    if match is None:
        raise InvalidArgument("versionId", given[:64], "it is written v1, v2 ...")
    return int(match[1])


def tag_policy(call: IamCall) -> None:
    policy = call.policy()
    managed_policies.set_tags(policy, {**policy.tags, **call.tags()}, origin=call.origin)


def untag_policy(call: IamCall) -> None:
    policy, removed = call.policy(), call.texts("TagKeys")
    remaining = {key: value for key, value in policy.tags.items() if key not in removed}
    managed_policies.set_tags(policy, remaining, origin=call.origin)


def list_policy_tags(call: IamCall) -> IamResult:
    return call.page_of_tags(call.policy().tags)


def _tags(policy: IamPolicy) -> IamResult:
    return {"Tags": tag_list(policy.tags)} if policy.tags else {}


def list_entities_for_policy(call: IamCall) -> IamResult:
    """List the users, groups and roles that have the policy attached or use it as a permissions boundary."""
    policy, usage = call.policy(), _usage(call)
    kind = _one_of(call, "EntityFilter", _ENTITIES)
    attached, bounded = Q(policies=policy), Q(boundary=policy)
    either = {"": attached | bounded, "PermissionsPolicy": attached, "PermissionsBoundary": bounded}[usage]

    def entities(
        model: type[App | IamGroup | IamRole], entity: str, prefix: str, condition: Q
    ) -> dict[ListingPosition, Entity]:
        if kind not in ("", entity):
            return {}
        rows = model._default_manager.filter(condition, tenant=call.tenant, path__startswith=call.path_prefix())
        return {
            (f"{entity}/{name}", pk): (entity, {f"{entity}Name": name, f"{entity}Id": unique_id(prefix, pk)})
            for name, pk in rows.distinct().values_list("name", "pk")
        }

    found, pagination = call.page_of(
        {
            **entities(App, "User", "AIDA", either),
            **({} if usage == "PermissionsBoundary" else entities(IamGroup, "Group", "AGPA", attached)),
            **entities(IamRole, "Role", "AROA", either),
        }
    )
    listed = {f"Policy{name}s": [one for entity, one in found if entity == name] for name in ("User", "Group", "Role")}
    return {**listed, **pagination}


def _usage(call: IamCall) -> str:
    return _one_of(call, "PolicyUsageFilter", ("PermissionsPolicy", "PermissionsBoundary"))


def _one_of(call: IamCall, parameter: str, values: Sequence[str]) -> str:
    """Return a parameter that must be one of `values`, or an empty string if it is missing."""
    given = call.find(parameter) or ""
    if given and given not in values:
        spelled = parameter[:1].lower() + parameter[1:]
        raise InvalidArgument(spelled, given[:64], f"it is one of {', '.join(values)}.")
    return given
