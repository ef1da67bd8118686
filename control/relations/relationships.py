"""Writes, deletes and reads stored relationships. Each call is atomic."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from django.db import transaction

from control.models import Tenant
from control.relations import change_log, relation_rows, schemas
from control.relations.caveat_checks import check_caveat_values
from control.services import audit
from control.services.origin import Origin
from dataplane.errors import InvalidArgument, OverLimit, PreconditionFailed, RelationshipExists
from dataplane.relations.api_types import (
    MAX_UPDATES,
    Change,
    Condition,
    Filter,
    Update,
)
from dataplane.relations.relationship import Relationship, check_names
from dataplane.relations.schema_validation import check_fits

MANY: Final = 500
"""The number of updates at which a call is treated as part of a bulk load."""
AUDITED: Final = 20
"""The maximum number of relationships listed in an audit entry, which also records the total."""


def write(tenant: Tenant, updates: Sequence[Update], conditions: Sequence[Condition] = (), *, origin: Origin) -> None:
    """Apply updates atomically if all conditions hold.

    Raises `InvalidArgument`, `PreconditionFailed` or `RelationshipExists`.
    """
    if len(updates) > MAX_UPDATES or len(conditions) > MAX_UPDATES:
        raise InvalidArgument("updates", max(len(updates), len(conditions)), f"at most {MAX_UPDATES} are made at once")
    _check_each_once(updates)
    kinds = {update.change for update in updates}
    # Two writers can deadlock unless each locks its rows in order in a single statement.
    in_order = len(updates) <= 1 or (len(kinds) == 1 and Change.DELETE not in kinds)
    if len(updates) >= MANY:
        relation_rows.learn_size()
    with transaction.atomic():
        schema = schemas.held(tenant.pk, alone=bool(conditions) or not in_order)
        for update in updates:
            check_names(update.relationship)
            if update.change is not Change.DELETE:
                check_fits(schema, update.relationship)
                check_caveat_values(schema, update.relationship)
        _require(tenant.pk, conditions)
        by_change = {change: [each.relationship for each in updates if each.change is change] for change in Change}
        changed = [Update(Change.TOUCH, each.relationship) for each in updates if each.change is not Change.DELETE]
        if by_change[Change.DELETE]:
            gone = relation_rows.remove(tenant.pk, by_change[Change.DELETE])
            changed += [Update(Change.DELETE, each) for each in gone]
        if by_change[Change.TOUCH]:
            relation_rows.touch(tenant.pk, by_change[Change.TOUCH])
        made = by_change[Change.CREATE]
        if made and relation_rows.create(tenant.pk, made) < len(made):
            raise RelationshipExists(str(made[0]) if len(made) == 1 else f"One of {len(made)} relationships")
        audit.record(
            origin,
            "relations.write",
            tenant.name,
            tenant=tenant.name,
            after={
                "count": len(updates),
                "updates": [f"{update.change.value} {update.relationship}" for update in updates[:AUDITED]],
            },
        )
        change_log.record(tenant.pk, changed)


def delete(
    tenant: Tenant,
    which: Filter,
    conditions: Sequence[Condition] = (),
    *,
    limit: int | None = None,
    partly: bool = False,
    origin: Origin,
) -> tuple[int, bool]:
    """Delete matching relationships, and return their number and whether all matches were deleted.

    Raises `OverLimit` if more than `limit` match and `partly` is false, and `PreconditionFailed` if a condition fails.
    """
    with transaction.atomic():
        schemas.held(tenant.pk, alone=True)
        _require(tenant.pk, conditions)
        count = relation_rows.remove_matching(tenant.pk, which, limit=limit)
        whole = limit is None or count < limit or not relation_rows.find(tenant.pk, which, limit=1)
        if not whole and not partly:
            raise OverLimit(f"More than {limit} relationships match: nothing was deleted.")
        audit.record(
            origin,
            "relations.delete",
            tenant.name,
            tenant=tenant.name,
            after={"count": count, "filter": which.described()},
        )
    return count, whole


def read(tenant_id: int, which: Filter, *, limit: int, after: Relationship | None = None) -> list[Relationship]:
    return relation_rows.find(tenant_id, which, limit=limit, after=after)


def _check_each_once(updates: Sequence[Update]) -> None:
    seen = set()
    for update in updates:
        relationship = update.relationship
        key = (relationship.resource, relationship.relation, relationship.subject)
        if key in seen:
            raise InvalidArgument("updates", str(relationship), "a relationship can be changed once in a call")
        seen.add(key)


def _require(tenant_id: int, conditions: Sequence[Condition]) -> None:
    for condition in conditions:
        if bool(relation_rows.find(tenant_id, condition.filter, limit=1)) is not condition.exists:
            wanted = "a relationship with" if condition.exists else "no relationship with"
            raise PreconditionFailed(f"{wanted} {condition.filter.described()}")
