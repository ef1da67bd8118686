"""Stores each tenant's relationship schema. Each process caches the parsed schema until it changes."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from typing import Final

from django.db import connection, transaction
from django.db.models import QuerySet
from django.db.models.functions import Now

from control.models import Relation, RelationSchema, Tenant
from control.relations import change_log
from control.relations.caveat_checks import check_caveats
from control.services import audit
from control.services.origin import AuditOrigin
from dataplane.errors import NoSuchResource
from dataplane.relations.api_types import SchemaInUse
from dataplane.relations.relationship import WILDCARD_ID
from dataplane.relations.schema import EMPTY, AllowedSubject, Schema
from dataplane.relations.schema_parser import parse_schema
from dataplane.relations.schema_validation import check_schema
from dataplane.runtime.sized_cache import SizedCache

_cache: Final[SizedCache[tuple[datetime | None, Schema]]] = SizedCache(16 << 20)


def read(tenant_id: int) -> str:
    """Return the tenant's schema text, or an empty string if it has none."""
    return RelationSchema.objects.filter(tenant_id=tenant_id).values_list("text", flat=True).first() or ""


def cached(tenant_id: int) -> tuple[datetime | None, Schema]:
    """Return the modification time and the parsed schema from the cache.

    The time is None if the tenant has no schema. The result may be stale; `reload` reloads it.
    """
    return _cache.get(tenant_id) or reload(tenant_id)


def reload(tenant_id: int) -> tuple[datetime | None, Schema]:
    row = RelationSchema.objects.filter(tenant_id=tenant_id).first()
    found = (row.changed_at, parse_schema(row.text)) if row else (None, EMPTY)
    _cache.put(tenant_id, found)
    return found


def lock(tenant_id: int, *, alone: bool) -> Schema:
    """Lock the schema until the transaction ends, and return it.

    With `alone`, the lock also excludes other writers of the tenant's relationships.
    """
    with connection.cursor() as cursor:
        mode = "UPDATE" if alone else "SHARE"
        cursor.execute(f"SELECT changed_at FROM control_relationschema WHERE tenant_id = %s FOR {mode}", [tenant_id])
        row = cursor.fetchone()
    changed_at, schema = cached(tenant_id)
    return schema if changed_at == (row and row[0]) else reload(tenant_id)[1]


def write(tenant: Tenant, text: str, *, origin: AuditOrigin, overwrite: bool = True) -> Schema:
    """Validate and store a tenant's schema. Without `overwrite`, an existing schema is kept and returned.

    Raises `InvalidArgument` if it is invalid, and `SchemaInUse` if it no longer allows some existing relationships.
    """
    schema = parse_schema(text)
    check_schema(schema)
    check_caveats(schema)
    with transaction.atomic():
        if not Tenant.objects.select_for_update(no_key=True).filter(pk=tenant.pk).exists():
            raise NoSuchResource("tenant", tenant.name)
        row = RelationSchema.objects.select_for_update().filter(tenant_id=tenant.pk).first()
        before = parse_schema(row.text) if row else EMPTY
        if row and row.text and not overwrite:
            return before
        # Purge expired rows, which ordinary deletes no longer match.
        Relation.objects.filter(tenant_id=tenant.pk, expires__lte=Now()).delete()
        for what, relations in _removed_kinds(before, schema):
            if relations.filter(tenant_id=tenant.pk).exists():
                raise SchemaInUse(what)
        RelationSchema.objects.update_or_create(tenant_id=tenant.pk, defaults={"text": text, "changed_at": Now()})
        audit.record(
            origin,
            "relation_schema.write",
            tenant.name,
            tenant=tenant.name,
            before={"definitions": sorted(before.definitions)},
            after={"definitions": sorted(schema.definitions)},
        )
        change_log.record(tenant.pk, of_schema=True)
    _cache.remove(tenant.pk)
    return schema


def _removed_kinds(before: Schema, after: Schema) -> Iterator[tuple[str, QuerySet[Relation]]]:
    """Yield each kind of relationship that the new schema no longer allows, with a query for its rows."""
    for definition in before.definitions.values():
        now = after.definitions.get(definition.name)
        for relation, subjects in definition.relations.items():
            left = () if now is None else now.relations.get(relation, ())
            for allowed in subjects:
                if allowed not in left:
                    of_relation = Relation.objects.filter(object_type=definition.name, relation=relation)
                    yield f"{definition.name}#{relation}@{allowed}", _of_kind(of_relation, allowed)


def _of_kind(relations: QuerySet[Relation], allowed: AllowedSubject) -> QuerySet[Relation]:
    found = relations.filter(
        subject_type=allowed.type,
        subject_relation=allowed.relation,
        caveat=allowed.caveat,
        expires__isnull=not allowed.expires,
    )
    return found.filter(subject_id=WILDCARD_ID) if allowed.everyone else found.exclude(subject_id=WILDCARD_ID)
