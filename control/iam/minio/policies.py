"""Admin operations on policies and their attachments. A MinIO policy is a managed policy of the tenant."""

from __future__ import annotations

import json
from collections.abc import Collection
from typing import Any

from control.iam.minio.call import MAX_LINKS, AdminCall, without_empty
from control.models import App, IamGroup, IamPolicy
from control.services.iam import identity_policies, minio_policies
from control.services.iam.named_entities import POLICIES
from dataplane.access.minio_admin import BUILT_IN_POLICIES
from dataplane.contracts.minio_admin import MinioAdminError
from dataplane.errors import InUse, InvalidArgument, MalformedPolicy


def attached_names(owner: App | IamGroup) -> list[str]:
    return sorted(minio_policies.name_of(policy) for policy in owner.policies.all())


def add_policy(call: AdminCall) -> None:
    name = call.parameter("name")
    if name in BUILT_IN_POLICIES or POLICIES.find_exact(call.principal.tenant_id, name):
        call.require("CreatePolicyVersion", PolicyArn=_arn(call, name))
    else:
        call.require("CreatePolicy", PolicyName=name)
    try:
        text = call.body.decode("utf-8-sig")
    except UnicodeDecodeError:
        raise MalformedPolicy("The policy is not UTF-8 text. Save the file in that encoding.") from None
    minio_policies.put(call.tenant, name, text, origin=call.origin)


def remove_policy(call: AdminCall) -> None:
    name = call.parameter("name")
    call.require(PolicyArn=_arn(call, name))
    try:
        minio_policies.delete(call.tenant, name, origin=call.origin)
    except InUse as error:
        message = f"The policy {name!r} is in use. Detach it from all users, groups and roles first."
        raise MinioAdminError(400, "XMinioIAMPolicyInUse", message) from error


def policy_info(call: AdminCall) -> Any:
    name = call.parameter("name")
    row = POLICIES.find_exact(call.principal.tenant_id, name)
    call.require(PolicyArn=_arn_of(call, name, row))
    document = json.loads(minio_policies.text_of_row(name, row))
    if call.parameter("v") != "2":
        return document
    dates = {} if row is None else {"CreateDate": row.created_at, "UpdateDate": row.updated_at}
    return {"PolicyName": name, "Policy": document, **dates}


def list_policies(call: AdminCall) -> dict[str, Any]:
    call.require("ListPolicies")
    documents = {}
    for name, path, text in minio_policies.all_texts(call.principal.tenant_id):
        call.require("GetPolicyVersion", PolicyArn=f"arn:aws:iam::{call.iam.account}:policy{path}{name}")
        documents[name] = json.loads(text)
    return documents


def attach_policies(call: AdminCall) -> dict[str, Any]:
    owner, names = _requested_change(call, "Attach")
    added = sorted(names.difference(attached_names(owner)))
    _apply(call, owner, added=added)
    return _change_result(call, "policiesAttached", added)


def detach_policies(call: AdminCall) -> dict[str, Any]:
    owner, names = _requested_change(call, "Detach")
    removed = sorted(names.intersection(attached_names(owner)))
    _apply(call, owner, removed=removed)
    return _change_result(call, "policiesDetached", removed)


def set_policies(call: AdminCall) -> None:
    """Replace the attached policies of a user or group."""
    kind, name = "Group" if call.parameter("isGroup") == "true" else "User", call.parameter("userOrGroup")
    wanted = {policy.strip() for policy in call.parameter("policyName").split(",")} - {""}
    owner = _authorized_owner(call, "Attach" if wanted else "Detach", kind, name, wanted or {""})
    present = set(attached_names(owner))
    _authorized_owner(call, "Detach", kind, name, present - wanted)
    _apply(call, owner, added=sorted(wanted - present), removed=present - wanted)


def policy_entities(call: AdminCall) -> dict[str, Any]:
    """Return the attachments of the requested users, groups and policies, or those of all policies."""
    call.require()
    users, groups, policies = (call.parameters(name) for name in ("user", "group", "policy"))
    user_mappings = []
    for app in call.iam.users.filter(name__in=users):
        own, inherited = attached_names(app), _group_mappings(list(app.iam_groups.all()))
        if own or inherited:
            user_mappings.append(
                {"user": app.name, "policies": own or None, **without_empty(memberOfMappings=inherited)}
            )
    by_policy = _policy_mappings(call) if policies or not (users or groups) else []
    return without_empty(
        timestamp=call.now,
        userMappings=user_mappings,
        groupMappings=_group_mappings(list(call.tenant.iam_groups.filter(name__in=groups))),
        policyMappings=[mapping for mapping in by_policy if not policies or mapping["policy"] in policies],
    )


def _group_mappings(groups: list[IamGroup]) -> list[dict[str, Any]]:
    return [{"group": group.name, "policies": names} for group in groups if (names := attached_names(group))]


def _policy_mappings(call: AdminCall) -> list[dict[str, Any]]:
    found: dict[str, dict[str, list[str]]] = {}
    owners: dict[str, Any] = {"users": call.iam.users, "groups": call.tenant.iam_groups}
    for kind, rows in owners.items():
        for owner in rows.prefetch_related("policies").iterator(chunk_size=200):
            for name in attached_names(owner):
                found.setdefault(name, {}).setdefault(kind, []).append(owner.name)
    return [{"policy": name, "users": None, "groups": None, **found[name]} for name in sorted(found)]


def _requested_change(call: AdminCall, verb: str) -> tuple[App | IamGroup, set[str]]:
    user, group, names = call.fields.text("user"), call.fields.text("group"), set(call.fields.texts("policies"))
    if bool(user) == bool(group):
        raise InvalidArgument("user", user[:64], "name either a user or a group.")
    if not names:
        raise InvalidArgument("policies", [], "name at least one policy.")
    return _authorized_owner(call, verb, "User" if user else "Group", user or group, names), names


def _authorized_owner(call: AdminCall, verb: str, kind: str, name: str, policies: Collection[str]) -> App | IamGroup:
    """Return the user or group if the caller may attach or detach each of the policies."""
    if len(policies) > MAX_LINKS:
        raise InvalidArgument("policies", len(policies), f"name at most {MAX_LINKS} policies.")
    for policy in policies:
        call.require(f"{verb}{kind}Policy", UserName=name, GroupName=name, PolicyArn=_arn(call, policy))
    return call.user(name) if kind == "User" else call.group(name)


def _apply(call: AdminCall, owner: App | IamGroup, added: Collection[str] = (), removed: Collection[str] = ()) -> None:
    for policy in owner.policies.all():
        if minio_policies.name_of(policy) in removed:
            identity_policies.detach(owner, policy, origin=call.origin)
    for name in added:
        policy = minio_policies.get_attachable(call.tenant, name, origin=call.origin)
        identity_policies.attach(owner, policy, origin=call.origin, limit=MAX_LINKS)


def _change_result(call: AdminCall, field: str, names: list[str]) -> dict[str, Any]:
    if not names:  # Clients treat this code as success, and scripts search the message for "already in effect".
        message = "The specified policy change is already in effect."
        raise MinioAdminError(400, "XMinioAdminPolicyChangeAlreadyApplied", message)
    return {field: names, "updatedAt": call.now}


def _arn(call: AdminCall, name: str) -> str:
    """Return the ARN that the policy has, or would have."""
    return _arn_of(call, name, POLICIES.find_exact(call.principal.tenant_id, name))


def _arn_of(call: AdminCall, name: str, row: IamPolicy | None) -> str:
    if name in minio_policies.AWS_NAMES:
        return call.iam.arn("policy", IamPolicy(name=minio_policies.AWS_NAMES[name]))
    return call.iam.arn("policy", row or IamPolicy(tenant_id=call.principal.tenant_id, name=name))
