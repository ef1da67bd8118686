"""Stores the records of `anvil import`, and describes the imports that are incomplete."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Mapping
from typing import Final

from django.db import connection, transaction
from django.db.models import F, Q, QuerySet, Sum

from control.models import Bucket, ImportRecord, Tenant
from control.services import audit
from control.services.origin import AuditOrigin
from control.services.provisioning import DEFAULT_TENANT
from dataplane.errors import NoSuchResource, QuotaExceeded

MAX_SOURCES: Final = 1000
_PAGE_ENTRIES: Final = 2000
_PAGE_BYTES: Final = 1 << 20
ENTRY_OVERHEAD_BYTES: Final = 200
_MIN_LIMIT_BYTES: Final = 64 << 20
_MAX_NOTICES: Final = 10

_READ: Final = """
    SELECT key, value FROM (
        SELECT key, value, sum(octet_length(value)) OVER (ORDER BY key) - octet_length(value) AS start FROM (
            SELECT key, value FROM control_importentry WHERE record_id = %s AND journal = %s AND key > %s
            ORDER BY key LIMIT %s
        ) page
    ) measured WHERE start < %s ORDER BY key
    """
# The subquery looks each key up in the index, also while the statistics still describe an empty journal.
_DELETE: Final = """
    DELETE FROM control_importentry WHERE id = ANY (ARRAY(
        SELECT (SELECT id FROM control_importentry WHERE record_id = %s AND journal = %s AND key = wanted)
        FROM unnest(%s::text[]) AS wanted
    ))
    RETURNING length(value)
    """
_INSERT: Final = """
    INSERT INTO control_importentry (record_id, journal, key, value)
    SELECT %s, %s, * FROM unnest(%s::text[], %s::text[])
    """


def records_of(tenant: Tenant) -> QuerySet[ImportRecord]:
    return ImportRecord.objects.filter(tenant=tenant).select_related("tenant")


def read_entries(tenant: Tenant, source: str, journal: str, after: str) -> list[tuple[str, str]]:
    """Return the next page of keys and values, which is empty at the end."""
    if (record := records_of(tenant).filter(source=source).first()) is None:
        return []
    with connection.cursor() as cursor:
        cursor.execute(_READ, [record.pk, journal, after, _PAGE_ENTRIES, _PAGE_BYTES])
        return list(cursor.fetchall())


@transaction.atomic
def write_entries(tenant: Tenant, source: str, journal: str, entries: Mapping[str, str]) -> None:
    """Replace entries, and delete those with an empty value. Raises `QuotaExceeded`."""
    record, kept = _locked(tenant, source), {key: value for key, value in entries.items() if value}
    with connection.cursor() as cursor:
        cursor.execute(_DELETE, [record.pk, journal, list(entries)])
        growth = -sum(length + ENTRY_OVERHEAD_BYTES for (length,) in cursor.fetchall())
        cursor.execute(_INSERT, [record.pk, journal, list(kept), list(kept.values())])
    growth += sum(len(value) + ENTRY_OVERHEAD_BYTES for value in kept.values())
    record.size_bytes += growth
    record.save(update_fields=["size_bytes"])
    if growth > 0 and tenant.quota_bytes is not None:
        limit = max(tenant.quota_bytes, _MIN_LIMIT_BYTES)
        if records_of(tenant).aggregate(total=Sum("size_bytes"))["total"] > limit:
            raise QuotaExceeded("By the tenant's quota, the number of bytes in its import records", limit)


@transaction.atomic
def set_state(tenant: Tenant, source: str, *, is_finished: bool, gaps: int, digest: str) -> ImportRecord:
    record = _locked(tenant, source)
    record.is_finished, record.gaps, record.gaps_digest = is_finished, gaps, digest
    record.save()
    return record


@transaction.atomic
def accept(tenant: Tenant, source: str, *, origin: AuditOrigin) -> None:
    """Stop reporting an import until a run finds other gaps. Raises `NoSuchResource`."""
    if not records_of(tenant).filter(source=source).update(is_finished=True, accepted_digest=F("gaps_digest")):
        raise NoSuchResource("import", source)
    audit.record(origin, "import.accept", source, tenant=tenant.name)


def problem(record: ImportRecord) -> str:
    """Return why an import needs attention, or "" if it is complete or accepted."""
    if not record.is_finished:
        state = "it is still running, or was interrupted"
    elif record.gaps and record.gaps_digest != record.accepted_digest:
        state = f"it has {record.gaps:,} unresolved {'difference' if record.gaps == 1 else 'differences'}"
    else:
        return ""
    return (
        f"The import from MinIO into the tenant {record.tenant.name} is incomplete: {state}. Run `anvil import minio` "
        "again with the same source for the details, or accept the partial import with "
        f"`anvil import accept {shlex.quote(record.source)}`."
    )


def notices() -> list[str]:
    found = [problem(record) for record in _incomplete()[: _MAX_NOTICES + 1]]
    if len(found) > _MAX_NOTICES:
        found[-1] = "Further imports from MinIO are incomplete. They are named once these are complete or accepted."
    return found


def problems_of_buckets(names: Collection[str]) -> list[str]:
    """Describe the incomplete imports into the tenants that own these buckets, or into all tenants if none is named."""
    if not _has_table():
        return []
    owners = Q(tenant__in=Bucket.objects.filter(name__in=names).values("tenant")) if names else Q()
    return [problem(record) for record in _incomplete().filter(owners)]


def problem_of_volume(source: str) -> str | None:
    """Return the `problem` of an import by IMPORT_MINIO, or None if it has no record."""
    records = ImportRecord.objects.filter(tenant__name=DEFAULT_TENANT, source=source)
    return problem(record) if _has_table() and (record := records.first()) else None


def _has_table() -> bool:
    """Return False for an external database of release 0.3.0, which an export does not migrate."""
    return ImportRecord._meta.db_table in connection.introspection.table_names()


def _incomplete() -> QuerySet[ImportRecord]:
    incomplete = Q(is_finished=False) | (Q(gaps__gt=0) & ~Q(gaps_digest=F("accepted_digest")))
    return ImportRecord.objects.filter(incomplete).select_related("tenant").order_by("pk")


def _locked(tenant: Tenant, source: str) -> ImportRecord:
    record, is_new = ImportRecord.objects.select_for_update().get_or_create(tenant=tenant, source=source)
    if is_new and records_of(tenant).count() > MAX_SOURCES:
        raise QuotaExceeded("The number of a tenant's import sources", MAX_SOURCES)
    return record
