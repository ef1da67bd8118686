"""Manages the inline policies, attached policies and permissions boundaries of users, groups and roles."""

from __future__ import annotations

from django.db import transaction

from control.models import App, IamGroup, IamInlinePolicy, IamPolicy, IamRole
from control.services.iam import entities
from control.services.iam.entities import PolicyOwner
from control.services.origin import AuditOrigin
from dataplane.access.policy.identity import parse_identity_policy
from dataplane.errors import NoSuchResource, QuotaExceeded

MAX_ATTACHED = 10
MAX_NAME = 128
_INLINE_CHARACTERS = {App: 2_048, IamGroup: 5_120, IamRole: 10_240}
"""The maximum combined length of an owner's inline policies, excluding whitespace."""


def check_length(text: str, what: str, limit: int, *, others: int = 0) -> None:
    if _length(text) + others > limit:
        raise QuotaExceeded(what, limit)


def _length(text: str) -> int:
    return len("".join(text.split()))


def put_inline(owner: PolicyOwner, name: str, text: str, *, origin: AuditOrigin) -> None:
    entities.check_name(name, "policyName", MAX_NAME)
    parse_identity_policy(text)
    with transaction.atomic():
        entities.lock_tenant(owner.tenant_id)
        others = sum(_length(other.text) for other in owner.inline_policies.exclude(name=name))
        limit = _INLINE_CHARACTERS[type(owner)]
        check_length(text, "The length of all inline policies together", limit, others=others)
        before = owner.inline_policies.filter(name=name).first()
        owner.inline_policies.update_or_create(name=name, defaults={"text": text})
        entities.record(
            origin,
            "iam_policy.put_inline",
            owner,
            before={name: None if before is None else before.text},
            after={name: text},
        )
        entities.invalidate(owner)


def get_inline(owner: PolicyOwner, name: str) -> IamInlinePolicy:
    found: IamInlinePolicy | None = owner.inline_policies.filter(name=name).first()
    if found is None:
        raise NoSuchResource(f"policy of {owner.name}", name)
    return found


def create_inline(owner: PolicyOwner, name: str, text: str, *, origin: AuditOrigin) -> IamInlinePolicy:
    """Add an inline policy. Unlike `put_inline`, this raises `AlreadyExists` instead of replacing one."""
    with transaction.atomic():
        entities.lock_tenant(owner.tenant_id)
        entities.check_name_available(owner.inline_policies.all(), "inline policy", name)
        put_inline(owner, name, text, origin=origin)
        return get_inline(owner, name)


def delete_inline(owner: PolicyOwner, name: str, *, origin: AuditOrigin) -> None:
    with transaction.atomic():
        row = get_inline(owner, name)
        entities.record(origin, "iam_policy.delete_inline", owner, before={name: row.text})
        entities.invalidate(owner)
        row.delete()


def attach(owner: PolicyOwner, policy: IamPolicy, *, origin: AuditOrigin, limit: int = MAX_ATTACHED) -> None:
    """Attach a managed policy to a user, group or role. The call is idempotent."""
    with transaction.atomic():
        entities.lock_tenant(owner.tenant_id)
        if owner.policies.filter(pk=policy.pk).exists():
            return
        if owner.policies.count() >= limit:
            raise QuotaExceeded("The number of attached policies", limit)
        owner.policies.add(policy)
        entities.record(origin, "iam_policy.attach", owner, after={"policy": entities.label(policy)})
        entities.invalidate(owner)


def detach(owner: PolicyOwner, policy: IamPolicy, *, origin: AuditOrigin) -> None:
    """Detach a managed policy. Raises `NoSuchResource` if it is not attached."""
    with transaction.atomic():
        if not owner.policies.filter(pk=policy.pk).exists():
            raise NoSuchResource(f"policy attached to {owner.name}", policy.name)
        owner.policies.remove(policy)
        entities.record(origin, "iam_policy.detach", owner, before={"policy": entities.label(policy)})
        entities.invalidate(owner)


def set_boundary(owner: App | IamRole, policy: IamPolicy | None, *, origin: AuditOrigin) -> None:
    with transaction.atomic():
        entities.lock_and_reload(owner, "boundary")
        before = None if owner.boundary is None else entities.label(owner.boundary)
        owner.boundary = policy
        owner.save(update_fields=["boundary"])
        after = None if policy is None else entities.label(policy)
        entities.record(
            origin, "iam_policy.set_boundary", owner, before={"boundary": before}, after={"boundary": after}
        )
        entities.invalidate(owner)
