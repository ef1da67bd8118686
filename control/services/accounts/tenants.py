"""Creates, updates and deletes tenants, and sets their quotas and rate limits."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import contextmanager

from django.core.exceptions import ValidationError
from django.core.validators import validate_email
from django.db import IntegrityError, connection, transaction
from django.db.models import Q

from control.deployment import get_deployment_or_none
from control.global_copy.link import LINK
from control.models import DeploymentState, DisabledBy, Region, Tenant, TenantPurge
from control.models.tenant import DEFAULT_BUCKET_LIMIT
from control.naming import validate_name
from control.services import audit
from control.services.accounts import limits, purge_stops, webhooks
from control.services.accounts.limits import LimitChanges
from control.services.constraints import violated_constraint
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.names import reuse
from control.services.origin import AuditOrigin
from dataplane.access.policy.former_names import HeldName
from dataplane.errors import AlreadyExists, Conflict, InUse, InvalidArgument, NoSuchResource
from dataplane.metadata.models import BucketStateRow, VectorBucketRow
from dataplane.placement.tolerance import format_count

BUCKET_LIMIT_CEILING = 1_000_000
"""The highest allowed bucket limit. Above it, counting a tenant's buckets would noticeably slow each creation."""

TEMPORARY_ACTOR = "command:smoke"
"""The actor that creates and deletes temporary tenants."""

_VECTORS_ADVICE = "(see `aws s3vectors delete-vector-bucket`, which needs a key of the tenant)"
_MAX_NAMED = 5
"""The maximum number of console users listed in the error when they block a tenant's deletion."""
_AUDITED = ("name", "enabled", "bucket_limit", "email")


def find(names: Collection[str]) -> dict[str, str]:
    """Map each given name or email address to its tenant's name, omitting those that match no tenant."""
    by_email = {name.lower(): name for name in names if "@" in name}
    rows = Tenant.objects.filter(Q(name__in=names) | Q(email__in=by_email)).values_list("name", "email")
    found = {}
    for name, email in rows:
        if name in names:
            found[name] = name
        if email in by_email:
            found[by_email[email]] = name
    return found


def has_always_been_alone(name: str) -> bool:
    """Return whether no other tenant exists or has existed, not even an earlier one with the same name.

    The temporary tenants of `anvil smoke` and `anvil speedtest` hold nobody's data, and do not count.
    """
    others = Tenant.objects.exclude(name=name).filter(is_temporary=False)
    return not (others.exists() or DeploymentState.load().has_deleted_tenant)


def create(
    name: str, *, origin: AuditOrigin, bucket_limit: int = DEFAULT_BUCKET_LIMIT, email: str = "", inherits: bool = False
) -> Tenant:
    """Create a tenant. With `inherits`, it may take over the objects and object ACLs of a deleted one of its name."""
    validate_name(name, argument="tenant name")
    _validate_bucket_limit(bucket_limit)
    email = _checked_email(email)
    with _translate_duplicates(name, email), transaction.atomic():
        tenant = Tenant.objects.create(
            name=name, bucket_limit=bucket_limit, email=email, is_temporary=origin.actor == TEMPORARY_ACTOR
        )
        reuse.claim_tenant(name, inherits=inherits, origin=origin)
        audit.record(origin, "tenant.create", name, tenant=name, after=audit.snapshot(tenant, *_AUDITED))
    return tenant


def update(
    tenant: Tenant,
    *,
    origin: AuditOrigin,
    enabled: bool | None = None,
    bucket_limit: int | None = None,
    email: str | None = None,
) -> Tenant:
    """Update the given fields of a tenant. A disabled tenant's credentials stop working within a second."""
    if bucket_limit is not None:
        _validate_bucket_limit(bucket_limit)
    if email is not None:
        email = _checked_email(email)
    with _translate_duplicates(tenant.name, email or ""), transaction.atomic():
        row = lock(tenant)
        before = audit.snapshot(row, *_AUDITED)
        if enabled and not row.enabled:
            _stop_purge(row, origin)
        if enabled is not None and enabled != row.enabled:
            row.enabled, row.disabled_by = enabled, DisabledBy.ADMINISTRATOR
        if bucket_limit is not None:
            row.bucket_limit = bucket_limit
        if email is not None:
            row.email = email
        after = audit.snapshot(row, *_AUDITED)
        if after != before or (enabled is False and not origin.is_node and LINK.keep_disabled(row)):
            row.save(update_fields=["enabled", "disabled_by", "bucket_limit", "email"])
            audit.record(origin, "tenant.update", row.name, tenant=row.name, before=before, after=after)
            publish_invalidation(InvalidationKind.TENANT, row.pk)
    return row


def _stop_purge(row: Tenant, origin: AuditOrigin) -> None:
    """Stop a purge that has deleted nothing yet, or that is blocked. Only an enabled tenant can remove a legal hold."""
    orders = list(TenantPurge.objects.filter(tenant_id=row.pk))
    if not any(order.is_blocked for order in orders):
        row.refuse_if_purged()
    if orders:
        with connection.cursor() as cursor:
            purge_stops.stop(cursor, row.pk, origin)
        publish_invalidation(InvalidationKind.EVERYTHING, row.name)


def set_quota(tenant: Tenant, changes: LimitChanges, *, origin: AuditOrigin) -> Tenant:
    """Update the tenant's quota (`limits.QUOTA_FIELDS`). The change takes effect within a second."""
    return _set_limits(tenant, changes, action="tenant.set_quota", origin=origin)


def set_rates(tenant: Tenant, changes: LimitChanges, *, origin: AuditOrigin) -> Tenant:
    """Update the tenant's rate limits (`limits.RATE_FIELDS`). The change takes effect within a second."""
    return _set_limits(tenant, changes, action="tenant.set_rates", origin=origin)


def _set_limits(tenant: Tenant, changes: LimitChanges, *, action: str, origin: AuditOrigin) -> Tenant:
    limits.check(changes)
    with transaction.atomic():
        row = lock(tenant)
        before = audit.snapshot(row, *changes)
        if before != changes:
            for field, value in changes.items():
                setattr(row, field, value)
            limits.check_burst(row)
            row.save(update_fields=list(changes))
            audit.record(origin, action, row.name, tenant=row.name, before=before, after=dict(changes))
            publish_invalidation(InvalidationKind.TENANT, row.pk)
    return row


def delete(tenant: Tenant, *, origin: AuditOrigin) -> None:
    """Delete a tenant. Raise `InUse` if it still has apps, any kind of bucket or administrators."""
    refuse_operator(tenant)
    with transaction.atomic():
        row = lock(tenant)
        row.refuse_if_purged()
        apps, buckets = row.apps.count(), row.buckets.count()
        if apps or buckets:
            contents = f"{format_count(apps, 'app')} and {format_count(buckets, 'bucket')}"
            raise InUse("tenant", row.name, f"{contents} (see `anvil admin tenants delete --purge`)")
        if names := list(VectorBucketRow.objects.filter(tenant_id=row.pk).values_list("name", flat=True)[:_MAX_NAMED]):
            raise InUse("tenant", row.name, f"the vector buckets {', '.join(names)} {_VECTORS_ADVICE}")
        unclaimed = BucketStateRow.objects.filter(tenant_id=row.pk, deleted=False).order_by("name")
        if listed := ", ".join(state.name or str(state.pk) for state in unclaimed[:_MAX_NAMED]):
            raise InUse("tenant", row.name, f"the unclaimed buckets {listed} (see `anvil admin buckets reclaim`)")
        if row.encryption_keys.exists() and (region := Region.objects.filter(has_unclaimed_buckets=True).first()):
            raise InUse("tenant", row.name, f"encryption keys, which unclaimed buckets in {region.name} may need")
        if admins := ", ".join(row.admins.values_list("username", flat=True)[:_MAX_NAMED]):
            raise InUse("tenant", row.name, f"the console users {admins}")
        remove(row, origin=origin)


def refuse_operator(tenant: Tenant) -> None:
    if (deployment := get_deployment_or_none()) is not None and tenant.name == deployment.operator_tenant:
        raise Conflict(
            f"OPERATOR_TENANT names the tenant {tenant.name!r}, so a new tenant with this name could monitor all "
            "others. Change that option on every node first, or disable the tenant instead."
        )


def remove(row: Tenant, *, origin: AuditOrigin) -> None:
    """Delete a locked tenant that has no buckets, apps or users left, with its other global rows."""
    before = audit.snapshot(row, *_AUDITED)
    tenant_id = row.pk
    for webhook in row.webhooks.all():  # A cascade would not record that their secrets are revoked.
        webhooks.delete(webhook, origin=origin)
    _record_cascade(row, origin)
    row.delete()
    reuse.release(HeldName.of_tenant(row.name), origin=origin)
    if not row.is_temporary:
        DeploymentState.store(has_deleted_tenant=True)
    audit.record(origin, "tenant.delete", row.name, tenant=row.name, before=before)
    publish_invalidation(InvalidationKind.TENANT, tenant_id)


def _record_cascade(tenant: Tenant, origin: AuditOrigin) -> None:
    """Audit what is deleted with the tenant, under the actions that its own deletion would have."""
    for action, rows in (
        ("encryption_key.delete", tenant.encryption_keys),
        ("remote.delete", tenant.remotes),
        ("iam_group.delete", tenant.iam_groups),
        ("iam_role.delete", tenant.iam_roles),
        ("iam_policy.delete", tenant.iam_policies),
    ):
        for name in rows.values_list("name", flat=True):
            audit.record(origin, action, f"{tenant.name}/{name}", tenant=tenant.name, before={"name": name})
    for url in tenant.open_id_providers.values_list("url", flat=True):
        audit.record(origin, "open_id_provider.delete", url, tenant=tenant.name, before={"url": url})


@contextmanager
def _translate_duplicates(name: str, email: str) -> Iterator[None]:
    """Translate a unique violation on a tenant's name or email address into `AlreadyExists`."""
    try:
        yield
    except IntegrityError as error:
        match violated_constraint(error):
            case "tenant_name_unique":
                raise AlreadyExists("tenant", name) from error
            case "tenant_email_unique":
                raise AlreadyExists("tenant with the address", email) from error
        raise


def _checked_email(email: str) -> str:
    if email:
        try:
            validate_email(email)
        except ValidationError as error:
            raise InvalidArgument("email", email, "it is not an email address.") from error
    return email.lower()


def lock(tenant: Tenant) -> Tenant:
    """Lock and return the tenant's row. This also blocks new apps and buckets, whose foreign keys refer to it."""
    row = Tenant.objects.select_for_update().filter(pk=tenant.pk).first()
    if row is None:
        raise NoSuchResource("tenant", tenant.name)
    return row


def _validate_bucket_limit(bucket_limit: int) -> None:
    if not 0 <= bucket_limit <= BUCKET_LIMIT_CEILING:
        raise InvalidArgument("bucket limit", bucket_limit, f"0 to {BUCKET_LIMIT_CEILING} are allowed.")
