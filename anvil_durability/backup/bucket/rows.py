"""Finds the bucket that a backup's objects may be restored into, and creates it again if it is gone.

Names can be reused, so buckets and tenants are recognized by their creation times, which a restore preserves. A bucket
keeps its number if it can, because the keys of SSE-C and SSE-KMS objects are bound to it.
"""

# ruff: noqa: S608 - names of tables are ours

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from django.db import connections, transaction
from psycopg import sql
from psycopg.errors import UniqueViolation

from anvil_durability.backup.rows.saved_tables import Row, SavedTables
from anvil_durability.backup.rows.snapshot import Connection, open_connection
from anvil_durability.backup.targets.base import BackupFailed
from anvil_durability.databases.configured_urls import urls_by_alias
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_durability.options import DurabilityOptions
from control.models import Bucket, BucketPhase, Region, Tenant
from control.services import audit
from control.services.buckets import unclaimed_buckets
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.names import reuse
from control.services.origin import AuditOrigin
from dataplane.access.policy.region_names import has_variable, loses_region
from dataplane.contracts.buckets import DocumentKind
from dataplane.errors import TooManyBuckets
from dataplane.metadata.database.tables import BUCKET_STATE, STANDBY_PAIR
from s3gateway.shapes.rules.logging_rule import read_rule

BUCKET: Final = "control_bucket"
DOCUMENT: Final = "control_bucketdocument"
TENANT: Final = "control_tenant"
_SEQUENCE: Final = f"{BUCKET}_id_seq"
_WITH_DESTINATIONS: Final = (
    DocumentKind.LOGGING,
    DocumentKind.LOGGING_TARGET,
    DocumentKind.NOTIFICATION,
    DocumentKind.REPLICATION,
)
"""The kinds of bucket configuration that refer to apps, buckets, remotes or webhooks.

These references are not valid in another deployment or for a recreated tenant.
"""


@dataclass(frozen=True, slots=True)
class BucketRestoreRequest:
    bucket: str
    origin: AuditOrigin
    into: str | None = None
    """An existing bucket of the same tenant to restore into instead of the original."""
    allow_recreated_tenant: bool = False
    ignore_new_defaults: bool = False
    repair: bool = False


@dataclass(frozen=True, slots=True)
class SavedBucket:
    """The rows of a bucket in the backup."""

    row: Row
    tenant: Row
    state: Row
    documents: list[Row]
    is_own_backup: bool
    """Whether this deployment created the backup, in which case the ids in it are valid here."""
    region: str
    """The name that its region had."""

    @classmethod
    def read(cls, tables: SavedTables, name: str, region: str, *, is_from_here: bool) -> SavedBucket:
        rows = list(tables.rows(BUCKET, name=name))
        if not rows:
            raise BackupFailed(f"the backup has no bucket {name!r}")
        number = rows[0]["id"] or ""
        states = list(tables.rows(BUCKET_STATE, bucket_id=number))
        if not states:
            raise BackupFailed(f"The bucket {name!r} was not in the region {region!r}. Use a backup of its region.")
        [tenant] = tables.rows(TENANT, id=rows[0]["tenant_id"] or "")
        return cls(rows[0], tenant, states[0], list(tables.rows(DOCUMENT, bucket_id=number)), is_from_here, region)

    @property
    def id(self) -> int:
        return int(self.row["id"] or 0)

    def is_same_as(self, bucket: Bucket) -> bool:
        return bucket.created_at == _created(self.row)

    def document(self, kind: DocumentKind) -> str | None:
        return next((row["text"] for row in self.documents if row["kind"] == kind), None)


def resolve_destination(
    options: DurabilityOptions, saved: SavedBucket, request: BucketRestoreRequest, report: Callable[[str], None]
) -> Bucket:
    """Return the bucket to restore into, recreating it if necessary.

    Raise `BackupFailed` if the bucket or its tenant may belong to a different customer.
    """
    name, owner = request.into or request.bucket, saved.tenant["name"]
    present = Bucket.objects.select_related("tenant", "region").filter(name=name).first()
    if present is not None and present.tenant.name != owner:
        raise BackupFailed(
            f"The bucket {name!r} belongs to the tenant {present.tenant.name!r}, but the objects in the backup belong "
            f"to {owner!r}. Create a bucket for {owner!r} and name it with --into."
        )
    tenant = _tenant(saved, request)
    if present is None:
        if request.into is not None:
            raise BackupFailed(f"There is no bucket {name!r}. Create it for the tenant {owner!r} first.")
        return _recreate_bucket(options, saved, tenant, request.origin, report)
    if request.into is None and not saved.is_same_as(present):
        raise BackupFailed(
            f"The bucket {name!r} is not the one in the backup: it was deleted and created again, and other people "
            f"may have access to it. To restore into it all the same, add --into {name}, which leaves out SSE-C "
            "and SSE-KMS objects. To get the old bucket back with those and its settings, delete the new one first."
        )
    if request.into is None and present.region.name != options.region:
        raise BackupFailed(
            f"The bucket {name!r} is in the region {present.region.name!r} now. Switch or move it back to "
            f"{options.region!r} first, or name another bucket with --into."
        )
    if present.region.name != options.region or present.state != BucketPhase.READY:
        raise BackupFailed(
            f"The bucket {name!r} is {present.state} in the region {present.region.name!r}, and must be ready in "
            f"{options.region!r}. Name another bucket with --into."
        )
    return present


def _tenant(saved: SavedBucket, request: BucketRestoreRequest) -> Tenant:
    name = saved.tenant["name"] or ""
    tenant = Tenant.objects.filter(name=name).first()
    if tenant is None:
        raise BackupFailed(
            f"The bucket belongs to the tenant {name!r}, which does not exist. Create it, and add "
            "--allow-recreated-tenant."
        )
    if tenant.created_at != _created(saved.tenant) and not request.allow_recreated_tenant:
        raise BackupFailed(
            f"The tenant {name!r} has the name of the bucket's owner in the backup, but was created separately. If it "
            "is the same customer, add --allow-recreated-tenant."
        )
    return tenant


def _created(row: Row) -> datetime:
    return datetime.fromisoformat(row["created_at"] or "")


def _recreate_bucket(
    options: DurabilityOptions, saved: SavedBucket, tenant: Tenant, origin: AuditOrigin, report: Callable[[str], None]
) -> Bucket:
    name = saved.row["name"] or ""
    region = Region.objects.get(name=options.region)
    policies = [row["text"] or "{}" for row in saved.documents if row["kind"] == DocumentKind.POLICY]
    if any(loses_region(text, region.former_names, region.name) for text in policies):
        raise BackupFailed(
            f"The policy of the bucket {name!r} has only a former name of the region {region.name!r}, so it would "
            "decide differently. Create a bucket with a corrected policy, and name it with --into."
        )
    if saved.region in region.former_names and saved.region != region.name and any(map(has_variable, policies)):
        raise BackupFailed(
            f"The policy of the bucket {name!r} has ${{aws:RequestedRegion}}, which was {saved.region!r} and is now "
            f"{region.name!r}. Create a bucket with a corrected policy, and name it with --into."
        )
    keeps_destinations = saved.is_own_backup and tenant.created_at == _created(saved.tenant)
    with transaction.atomic(), open_connection(urls_by_alias(options)[REGIONAL_ALIAS]) as regional:
        owner = Tenant.objects.select_for_update(no_key=True).get(pk=tenant.pk)
        owner.require_region(region)
        if tenant.buckets.count() >= owner.bucket_limit:
            raise TooManyBuckets(owner.bucket_limit)
        control: Connection = connections[GLOBAL_ALIAS].connection
        number = _choose_bucket_id(control, regional, saved)
        changed = {"id": number, "tenant_id": tenant.pk, "region_id": region.pk}
        try:
            _insert(control, BUCKET, {**saved.row, **changed, "state": BucketPhase.READY.value})
        except UniqueViolation as error:
            raise BackupFailed(f"The bucket {name!r} was created just now. Run the command again.") from error
        for document in saved.documents:
            if keeps_destinations or document["kind"] not in _WITH_DESTINATIONS:
                _insert(control, DOCUMENT, {**document, "bucket_id": number}, without="id")
            else:
                report(f"Set the {document['kind']} configuration again: it was for another deployment or tenant.")
        if keeps_destinations and (target := _unconfirmed_log_target(saved, tenant)):
            report(f"Set the logging configuration again: until then, {target!r} of another tenant gets no logs.")
        reuse.restore_bucket(name, tenant.name)
        audit.record(origin, "bucket.create", name, tenant=tenant.name, after={"name": name, "region": options.region})
        publish_invalidation(InvalidationKind.BUCKET, name)
        # An unclaimed bucket keeps its state, whose versioning and object lock may be newer than the backup.
        regional.execute(f"DELETE FROM {BUCKET_STATE} WHERE bucket_id = %s AND deleted", [number])
        regional.execute(f"DELETE FROM {STANDBY_PAIR} WHERE bucket_id = %s", [number])
        if regional.execute(f"SELECT FROM {BUCKET_STATE} WHERE bucket_id = %s", [number]).fetchone() is None:
            _insert(regional, BUCKET_STATE, {**saved.state, "bucket_id": number, "deleted": False})
        label = f"UPDATE {BUCKET_STATE} SET name = %s, tenant_id = %s, tenant_name = %s WHERE bucket_id = %s"
        regional.execute(label, [name, tenant.pk, tenant.name, number])
        regional.commit()  # Commit this first, so that the bucket is never visible without its state.
    unclaimed_buckets.announce(options.region)
    return Bucket.objects.select_related("tenant").get(pk=number)


def _unconfirmed_log_target(saved: SavedBucket, tenant: Tenant) -> str | None:
    """Return the name of the bucket that receives the access logs, if its identity cannot be confirmed.

    That is the case if another tenant owns it and its id is not recorded, as in backups of older versions.
    """
    text = saved.document(DocumentKind.LOGGING)
    rule = None if text is None else read_rule(text)
    target = None if rule is None else Bucket.objects.filter(name=rule.target_bucket).exclude(tenant=tenant).first()
    recorded = {row["name"] for row in saved.documents if row["kind"] == DocumentKind.LOGGING_TARGET}
    return None if target is None or str(target.pk) in recorded else target.name


def _choose_bucket_id(control: Connection, regional: Connection, saved: SavedBucket) -> int:
    """Return the bucket's original id, or a new id if another bucket has used it and rows may still refer to it."""
    query = f"SELECT FROM {BUCKET_STATE} WHERE bucket_id = %s AND created <> %s::timestamptz"
    was_used = regional.execute(query, [saved.id, saved.state["created"]]).fetchone() is not None
    if was_used or Bucket.objects.filter(pk=saved.id).exists():
        [(number,)] = control.execute("SELECT control_new_id(%s)", [_SEQUENCE]).fetchall()
        return int(number)
    return saved.id


def _insert(connection: Connection, table: str, row: Mapping[str, object], *, without: str = "") -> None:
    """Insert a row. PostgreSQL casts text values to the types of their columns."""
    values = {name: value for name, value in row.items() if name != without}
    connection.execute(
        sql.SQL("INSERT INTO {} ({}) VALUES ({})").format(
            sql.Identifier(table),
            sql.SQL(", ").join(map(sql.Identifier, values)),
            sql.SQL(", ").join(map(sql.Placeholder, values)),
        ),
        values,
    )
