"""A tenant: the boundary of isolation. It owns apps and buckets and has no credential of its own."""

from __future__ import annotations

import uuid

from django.db import models
from django.db.models.functions import Now

from control.models.region import Region
from dataplane.contracts.tenant_limits import region_refusal
from dataplane.errors import Conflict

DEFAULT_BUCKET_LIMIT = 10_000
"""The default maximum number of buckets per tenant.

It matches the AWS account quota and bounds the cost of listing and creating buckets.
"""


def disabled_by_field() -> models.TextField[str, str]:
    """Return the column for a `DisabledBy`. Every change of `enabled` must write it."""
    return models.TextField(blank=True, default="", db_default="", editable=False)


class Tenant(models.Model):
    name = models.CharField(max_length=63, db_collation="C")
    enabled = models.BooleanField(default=True)
    """Whether the tenant's credentials are accepted. Disabling a tenant does not change its buckets."""
    disabled_by = disabled_by_field()
    is_temporary = models.BooleanField(default=False, db_default=False, editable=False)
    """Whether `anvil smoke` or `anvil speedtest` has created the tenant, and may delete it."""
    bucket_limit = models.PositiveIntegerField(default=DEFAULT_BUCKET_LIMIT)
    email = models.EmailField(default="", blank=True)
    """A lowercase email address by which bucket and object ACLs can refer to the tenant."""
    regions = models.JSONField(null=True, blank=True)
    """The sorted names of the only regions in which the tenant may keep data, or null for all."""
    quota_bytes = models.BigIntegerField(null=True, blank=True)
    """The maximum total size of the tenant's buckets in all regions.

    For this and the following limits, null means unlimited.
    """
    quota_objects = models.BigIntegerField(null=True, blank=True)
    requests_per_second = models.BigIntegerField(null=True, blank=True)
    """The maximum average request rate. This and the following limits apply per node."""
    request_burst = models.BigIntegerField(null=True, blank=True)
    parallel_requests = models.BigIntegerField(null=True, blank=True)
    upload_bytes_per_second = models.BigIntegerField(null=True, blank=True)
    download_bytes_per_second = models.BigIntegerField(null=True, blank=True)
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        ordering = ["name"]
        constraints = [
            models.UniqueConstraint(fields=["name"], name="tenant_name_unique"),
            models.UniqueConstraint(fields=["email"], condition=~models.Q(email=""), name="tenant_email_unique"),
        ]

    def __str__(self) -> str:
        return self.name

    def allows(self, region: Region) -> bool:
        return self.regions is None or not {region.name, *region.former_names}.isdisjoint(self.regions)

    def require_region(self, region: Region) -> None:
        """Raise unless the tenant may get new data in the region."""
        if not self.allows(region):
            raise region_refusal(region.name, self.name, self.regions or ())
        self.refuse_if_purged(PurgePhase.CHECK)

    def refuse_if_purged(self, *also: PurgePhase) -> None:
        """Raise `Conflict` if the tenant's data is being deleted, or its purge is in one of the other phases."""
        if TenantPurge.objects.filter(tenant_id=self.pk, phase__in=(PurgePhase.DELETING, *also)).exists():
            raise Conflict(
                f"The tenant {self.name!r} is being purged, which cannot be undone. To wait for the end, run "
                f"`anvil admin tenants delete --name {self.name} --purge --yes`."
            )


def admit_to_region(tenant_id: int, region: Region) -> None:
    """Raise unless the tenant may get new data in the region, and keep that true until the transaction ends."""
    Tenant.objects.select_for_update(no_key=True).get(pk=tenant_id).require_region(region)


class PurgePhase(models.TextChoices):
    SURVEY = "survey"
    CHECK = "check"
    DELETING = "deleting"


class TenantPurge(models.Model):
    """An order to all regions to count or delete a tenant's data. See `control.services.tenancy.purge`."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4)
    tenant_id = models.BigIntegerField()
    """It is not a foreign key, so that older nodes can delete the tenant."""
    phase = models.TextField(choices=PurgePhase.choices)
    expires_at = models.DateTimeField(null=True)
    """When the order lapses unless its command renews it, or null once the deletion has begun."""
    actor = models.TextField()
    reason = models.TextField()
    request_id = models.TextField()
    accounts = models.JSONField(default=dict)
    """The numbers of the tenant's global rows when the deletion began."""
    reports = models.JSONField(default=dict)
    """The latest report of each region, by its ID."""

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return f"the purge of the tenant {self.tenant_id}"

    @property
    def is_blocked(self) -> bool:
        """Whether a region has found an obstacle since the deletion began, such as a lock that a restore brought."""
        return any(report.get("is_blocked") for report in self.reports.values())


class DeletedName(models.Model):
    """The name of a deleted tenant, app, role or bucket, for as long as stored rules may still refer to it."""

    tenant = models.TextField(db_collation="C")
    """The tenant's name. It is not a foreign key, because the row outlives the tenant."""
    kind = models.TextField()
    """A `dataplane.access.policy.former_names.NameKind` value."""
    name = models.TextField(db_collation="C")
    deleted_at = models.DateTimeField(db_default=Now())
    in_policies = models.BooleanField(db_default=True)
    """Whether policies may still give access to the name, as they do after a deletion by an earlier release."""

    class Meta:
        constraints = [models.UniqueConstraint(fields=["tenant", "kind", "name"], name="deleted_name_unique")]

    def __str__(self) -> str:
        return f"the deleted {self.kind} {self.name}"


class PendingRewrite(models.Model):
    """A deleted app or role that the policies of its tenant's vector buckets in another region may still name."""

    tenant_id = models.BigIntegerField()
    """It is not a foreign key, so that older nodes can delete the tenant."""
    region = models.TextField(db_collation="C")
    kind = models.TextField()
    """A `dataplane.access.policy.former_names.NameKind` value."""
    name = models.TextField(db_collation="C")

    class Meta:
        default_permissions = ()
        constraints = [
            models.UniqueConstraint(fields=["tenant_id", "region", "kind", "name"], name="pending_rewrite_unique")
        ]

    def __str__(self) -> str:
        return f"the deleted {self.kind} {self.name} in {self.region}"
