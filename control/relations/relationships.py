"""Writes, deletes and reads stored relationships. Each call is atomic."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from django.db import transaction

from control.models import Tenant
from control.relations import change_log, relation_rows, schemas
from control.relations.caveat_checks import check_caveat_values
from control.services import audit
from control.services.origin import AuditOrigin
from dataplane.errors import InvalidArgument, OverLimit, PreconditionFailed, RelationshipExists
from dataplane.relations.api_types import (
    MAX_UPDATES,
    RelationshipFilter,
    RelationshipPrecondition,
    RelationshipUpdate,
    UpdateKind,
)
from dataplane.relations.relationship import Relationship, check_names
from dataplane.relations.schema_validation import check_relationship

BULK_THRESHOLD: Final = 500
"""The number of updates at which a call is treated as part of a bulk load."""
MAX_AUDITED: Final = 20
"""The maximum number of relationships listed in an audit entry, which also records the total."""


def write(
    tenant: Tenant,
    updates: Sequence[RelationshipUpdate],
    conditions: Sequence[RelationshipPrecondition] = (),
    *,
    origin: AuditOrigin,
) -> None:
    """Apply updates atomically if all conditions hold.

    Raises `InvalidArgument`, `PreconditionFailed` or `RelationshipExists`.
    """
    if len(updates) > MAX_UPDATES or len(conditions) > MAX_UPDATES:
        raise InvalidArgument("updates", max(len(updates), len(conditions)), f"at most {MAX_UPDATES} are made at once")
    _reject_duplicates(updates)
    kinds = {update.change for update in updates}
    # Two writers can deadlock unless each locks its rows in order in a single statement.
    in_order = len(updates) <= 1 or (len(kinds) == 1 and UpdateKind.DELETE not in kinds)
    if len(updates) >= BULK_THRESHOLD:
        relation_rows.analyze_if_grown()
    with transaction.atomic():
        schema = schemas.lock(tenant.pk, alone=bool(conditions) or not in_order)
        for update in updates:
            check_names(update.relationship)
            if update.change is not UpdateKind.DELETE:
                check_relationship(schema, update.relationship)
                check_caveat_values(schema, update.relationship)
        _check_preconditions(tenant.pk, conditions)
        by_change = {change: [each.relationship for each in updates if each.change is change] for change in UpdateKind}
        changed = [
            RelationshipUpdate(UpdateKind.TOUCH, each.relationship)
            for each in updates
            if each.change is not UpdateKind.DELETE
        ]
        if by_change[UpdateKind.DELETE]:
            deleted = relation_rows.remove(tenant.pk, by_change[UpdateKind.DELETE])
            changed += [RelationshipUpdate(UpdateKind.DELETE, each) for each in deleted]
        if by_change[UpdateKind.TOUCH]:
            relation_rows.touch(tenant.pk, by_change[UpdateKind.TOUCH])
        to_create = by_change[UpdateKind.CREATE]
        if to_create and relation_rows.create(tenant.pk, to_create) < len(to_create):
            raise RelationshipExists(
                str(to_create[0]) if len(to_create) == 1 else f"One of {len(to_create)} relationships"
            )
        audit.record(
            origin,
            "relations.write",
            tenant.name,
            tenant=tenant.name,
            after={
                "count": len(updates),
                "updates": [f"{update.change.value} {update.relationship}" for update in updates[:MAX_AUDITED]],
            },
        )
        change_log.record(tenant.pk, changed)


def delete(
    tenant: Tenant,
    relation_filter: RelationshipFilter,
    conditions: Sequence[RelationshipPrecondition] = (),
    *,
    limit: int | None = None,
    partly: bool = False,
    origin: AuditOrigin,
) -> tuple[int, bool]:
    """Delete matching relationships, and return their number and whether all matches were deleted.

    Raises `OverLimit` if more than `limit` match and `partly` is false, and `PreconditionFailed` if a condition fails.
    """
    with transaction.atomic():
        schemas.lock(tenant.pk, alone=True)
        _check_preconditions(tenant.pk, conditions)
        count = relation_rows.remove_matching(tenant.pk, relation_filter, limit=limit)
        complete = limit is None or count < limit or not relation_rows.find(tenant.pk, relation_filter, limit=1)
        if not complete and not partly:
            raise OverLimit(f"More than {limit} relationships match: nothing was deleted.")
        audit.record(
            origin,
            "relations.delete",
            tenant.name,
            tenant=tenant.name,
            after={"count": count, "filter": relation_filter.described()},
        )
    return count, complete


def read(
    tenant_id: int, which: RelationshipFilter, *, limit: int, after: Relationship | None = None
) -> list[Relationship]:
    return relation_rows.find(tenant_id, which, limit=limit, after=after)


def _reject_duplicates(updates: Sequence[RelationshipUpdate]) -> None:
    seen = set()
    for update in updates:
        relationship = update.relationship
        key = (relationship.resource, relationship.relation, relationship.subject)
        if key in seen:
            raise InvalidArgument("updates", str(relationship), "a relationship can be changed once in a call")
        seen.add(key)


def _check_preconditions(tenant_id: int, conditions: Sequence[RelationshipPrecondition]) -> None:
    for condition in conditions:
        if bool(relation_rows.find(tenant_id, condition.filter, limit=1)) is not condition.exists:
            wanted = "a relationship with" if condition.exists else "no relationship with"
            raise PreconditionFailed(f"{wanted} {condition.filter.described()}")
