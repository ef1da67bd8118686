"""Lists everything that gives access in a tenant, and how to end each item without lifting a Deny."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from anvil_site.apply import access_entries, revocations
from anvil_site.apply.transaction import policy_statements
from control.models import App, Bucket, BucketPhase, Credential, DeploymentState, DisabledBy, Tenant, Webhook
from control.models.iam.links import IamAppPolicy
from control.relations import bucket_relations
from control.services.accounts import bucket_access, credentials, grants, webhooks
from control.services.accounts.root_key import is_root_key
from control.services.buckets import bucket_documents, buckets
from control.services.iam import entities, identity_policies, managed_policies, minio_policies
from control.services.names.applied_access import AccessName, app_path, bucket_path, bucket_statement, inline_statement
from control.services.origin import AuditOrigin
from control.services.provisioning import DEFAULT_APP, DEFAULT_TENANT
from dataplane.access.acl import AclGrant, read_acl, write_acl
from dataplane.access.minio_admin import statements_of
from dataplane.access.policy.parse import parse_policy
from dataplane.access.rules import read_public_access
from dataplane.contracts.buckets import DocumentKind
from dataplane.errors import Conflict, MalformedPolicy


@dataclass(frozen=True, slots=True)
class Access(AccessName):
    end: Callable[[], object] | None = None
    is_active: bool = True
    """Whether its key, app and tenant are enabled."""

    @classmethod
    def named(cls, name: AccessName, end: Callable[[], object]) -> Access:
        return cls(name.path, name.detail, name.setting, name.identity, end)


def access_of(tenant: Tenant, region: str, origin: AuditOrigin) -> Iterator[Access]:
    """Yield the access in a tenant, except the node's own root key and its grant. An app's keys come first."""
    path = f"tenants.{tenant.name}"
    for app in tenant.apps.all():
        for find in (_keys, _permissions):
            for each in find(app, app_path(app), origin):
                yield each if app.enabled and tenant.enabled else replace(each, is_active=False)
    for bucket in tenant.buckets.filter(region__name=region, state=BucketPhase.READY):
        yield from access_of_bucket(bucket, origin)
    for role in tenant.iam_roles.all():
        yield Access(path, f"the IAM role {role.name}", is_active=tenant.enabled)
    for webhook in tenant.webhooks.exclude(name__contains=":"):
        end = partial(_disable_webhook, webhook, origin) if webhook.enabled else None
        detail, setting = f"events to {webhook.redacted_url}", ("webhook", webhook.pk)
        yield Access(f"{path}.webhooks.{webhook.name}", detail, setting, end=end, is_active=webhook.enabled)


def _disable_webhook(webhook: Webhook, origin: AuditOrigin) -> None:
    webhooks.update(webhook, enabled=False, origin=origin)
    revocations.record_deactivation(webhook, DisabledBy.PRUNING)


def _is_root(app: App) -> bool:
    return (app.tenant.name, app.name) == (DEFAULT_TENANT, DEFAULT_APP)


def _keys(app: App, path: str, origin: AuditOrigin) -> Iterator[Access]:
    def disable(key: Credential) -> None:
        credentials.set_enabled(key, enabled=False, origin=origin, cause=DisabledBy.PRUNING)

    # A disabled key stays in the record, so that it can still be pruned after somebody enables it.
    for key in app.credentials.all():
        if key.service_account:
            yield Access(path, f"the service account {key}", is_active=key.is_usable)
        elif not (_is_root(app) and (is_root_key(key) or _is_first_key(key))):
            end = partial(disable, key) if key.is_usable else None
            yield Access(f"{path}.keys", f"the key {key}", ("key", key.pk), end=end, is_active=key.is_usable)


def _is_first_key(key: Credential) -> bool:
    return DeploymentState.objects.filter(first_credential_id=key.pk).exists()


def _permissions(app: App, path: str, origin: AuditOrigin) -> Iterator[Access]:
    def access(setting: str, detail: str, identity: object, end: Callable[[], object]) -> Access:
        return Access(f"{path}.{setting}", detail, (setting, app.pk), identity, end)

    for grant in app.grants.exclude(action="*", resource="*") if _is_root(app) else app.grants.all():
        revoke = partial(grants.revoke, app, action=grant.action, resource=grant.resource, origin=origin)
        yield access("grants", f"{grant.action} on {grant.resource}", grant.pk, revoke)
    for row in access_entries.local_entries(app):
        yield access("access", access_entries.summary(row), row.pk, partial(bucket_access.remove, row, origin=origin))
    for link in IamAppPolicy.objects.filter(app=app).select_related("policy").order_by("pk"):
        if policy_statements(minio_policies.text_of(app.tenant, name := minio_policies.name_of(link.policy)), "Allow"):
            yield access("policies", name, link.pk, partial(_detach, app, link, origin))
    for inline in app.inline_policies.all():
        for statement in policy_statements(inline.text, "Allow"):
            remove = partial(_remove_inline_statement, app, inline.name, statement, origin)
            yield Access.named(inline_statement(app, inline, statement), remove)
    for group in app.iam_groups.all():
        yield Access(path, f"the membership in the IAM group {group.name}")


def _detach(app: App, link: IamAppPolicy, origin: AuditOrigin) -> None:
    policy = link.policy
    if policy_statements(minio_policies.text_of(app.tenant, minio_policies.name_of(policy)), "Deny"):
        if app.credentials.filter(enabled=True).exists() or app.console_users.filter(credential=None).exists():
            raise Conflict(
                f"The policy {policy.name!r} also has a Deny, so pruning it could give the app more access. List the "
                "app with the `policies` that it should keep, or with `policies: []`."
            )
        # Background work such as replication needs no key, and a disabled key can be enabled again.
        text, name = managed_policies.text_of(policy), f"pruned-{link.pk}-{policy.name[:100]}"
        identity_policies.put_inline(app, name, _with_statements(text, policy_statements(text, "Deny")), origin=origin)
    identity_policies.detach(app, policy, origin=origin)


def _remove_inline_statement(app: App, name: str, statement: object, origin: AuditOrigin) -> None:
    entities.lock_tenant(app.tenant_id)
    if text := _without(statement, identity_policies.get_inline(app, name).text):
        identity_policies.put_inline(app, name, text, origin=origin)
    else:
        identity_policies.delete_inline(app, name, origin=origin)


def access_of_bucket(bucket: Bucket, origin: AuditOrigin) -> Iterator[Access]:
    path = bucket_path(bucket)

    def access(setting: str, detail: str, identity: object, end: Callable[[], object] | None) -> Access:
        return Access(f"{path}.{setting}", detail, (setting, bucket.pk), identity, end)

    def without_grant(grant: AclGrant, text: str | None) -> str | None:
        return write_acl(tuple(each for each in read_acl(text or "", owner) if each != grant), owner) or None

    owner, change = bucket.tenant.name, partial(bucket_documents.change, bucket, origin=origin)
    documents = dict(bucket.documents.filter(name="").values_list("kind", "text"))
    if bucket.public_read:
        end = partial(buckets.set_public_access, bucket, allowed=False, origin=origin)
        yield access("public_read", "anonymous reads", None, end)
    for statement, without in _bucket_statements(bucket.name, documents):
        end = partial(change, DocumentKind.POLICY, without)
        yield Access.named(bucket_statement(bucket, statement), end)
    for grant in (each for each in read_acl(documents.get(DocumentKind.ACL, ""), owner) if each.grantee != owner):
        end = partial(change, DocumentKind.ACL, partial(without_grant, grant))
        yield access("acl", f"{grant.permission} for {grant.grantee}", (grant.permission, grant.grantee), end)
    if DocumentKind.RELATIONS in documents:
        end = partial(bucket_relations.set_enabled, bucket, on=False, origin=origin)
        yield access("relations", "access through relationships", None, end)
    if DocumentKind.REPLICATION in documents:
        end = partial(change, DocumentKind.REPLICATION, lambda _: None)
        yield access("replication", "replication to other buckets", documents[DocumentKind.REPLICATION], end)
    for row in bucket.access_entries.filter(app=None):
        yield Access(path, f"{access_entries.summary(row)} for {access_entries.recipient(row)}")


def _bucket_statements(
    bucket: str, documents: dict[str, str]
) -> list[tuple[dict[str, Any], Callable[[str | None], str | None]]]:
    """Return the Allow statements of a bucket's policy, each with the function that removes it from the text.

    RestrictPublicBuckets suspends all statements for other tenants while one is public, so the public ones go last.
    """

    def is_suspended(text: str) -> bool:
        try:
            return is_restricted and parse_policy(text, bucket, accountless=True).is_public
        except MalformedPolicy:
            return False

    def without(statement: object, text: str | None) -> str | None:
        rest = _without(statement, text)
        if text and rest and is_suspended(text) and not is_suspended(rest) and policy_statements(rest, "Allow"):
            raise Conflict(
                "Without its public statement, RestrictPublicBuckets would no longer limit the rest of this policy, "
                "which could give other tenants access. List the bucket with the `policy` that it should keep."
            )
        return rest

    policy, block = documents.get(DocumentKind.POLICY, ""), documents.get(DocumentKind.PUBLIC_ACCESS_BLOCK)
    is_restricted = block is not None and read_public_access(block).restrict_public_buckets
    ordered = sorted(
        policy_statements(policy, "Allow"), key=lambda each: is_suspended(_with_statements(policy, [each]))
    )
    return [(each, partial(without, each)) for each in ordered]


def _without(statement: object, text: str | None) -> str | None:
    """Return a policy without the statement, or None if it has no other."""
    if text is None or not (others := [each for each in statements_of(text) if each != statement]):
        return None
    return _with_statements(text, others)


def _with_statements(text: str, statements: list[dict[str, Any]]) -> str:
    return json.dumps(json.loads(text.strip()) | {"Statement": statements}, ensure_ascii=False, separators=(",", ":"))
