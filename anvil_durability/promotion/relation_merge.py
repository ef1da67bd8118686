"""Merges the relationships of a superseded database, and tells their watchers."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from datetime import datetime
from functools import cache

from django.db.models.functions import Now

from anvil_durability.promotion import row_merge
from anvil_durability.promotion.comparison import Change, Row
from anvil_durability.promotion.inheritance import Inheritance
from anvil_durability.promotion.row_merge import Outcome
from control.models import RelationSchema
from control.relations import change_log, relation_rows, schemas
from control.relations.fact_rows import relationship_of
from dataplane.relations.api_types import MAX_UPDATES, RelationshipUpdate, UpdateKind
from dataplane.relations.relationship import Relationship
from dataplane.relations.schema import Exclusion, subexpressions


def merge_schema(change: Change) -> Outcome:
    if (outcome := row_merge.merge(change)) is Outcome.APPLIED:
        RelationSchema.objects.filter(pk=change.row["tenant_id"]).update(changed_at=Now())
        change_log.record(change.row["tenant_id"], of_schema=True)
    return outcome


def merge_relationships(changes: Iterable[Change], inheritance: Inheritance) -> Iterator[tuple[Change, Outcome]]:
    """Apply the deletions. Where a schema has an exclusion, a new relationship may be a revocation too."""
    excludes = cache(_has_exclusion)
    batches: dict[tuple[int, UpdateKind], list[Relationship]] = defaultdict(list)
    for change in changes:
        tenant_id, theirs = change.row["tenant_id"], change.theirs
        if theirs is not None and change.ours is not None and _relationship(theirs) == _relationship(change.ours):
            continue
        if theirs is None or (change.ours is not None and change.changed_here and not excludes(tenant_id)):
            batches[tenant_id, UpdateKind.DELETE].append(_relationship(change.row))
            yield change, Outcome.APPLIED if theirs is None else Outcome.RESTRICTED
        elif inheritance.opens_other_bucket(theirs):
            yield change, Outcome.NOT_APPLIED
        elif (change.is_new and excludes(tenant_id)) if change.ours is None else not change.changed_here:
            batches[tenant_id, UpdateKind.TOUCH].append(_relationship(theirs))
            yield change, Outcome.APPLIED
        else:
            yield change, Outcome.NOT_APPLIED
    for (tenant_id, kind), found in batches.items():
        for start in range(0, len(found), MAX_UPDATES):
            batch = found[start : start + MAX_UPDATES]
            (relation_rows.remove if kind is UpdateKind.DELETE else relation_rows.touch)(tenant_id, batch)
            change_log.record(tenant_id, [RelationshipUpdate(kind, each) for each in batch])


def _has_exclusion(tenant_id: int) -> bool:
    if not RelationSchema.objects.filter(pk=tenant_id).exists():
        return False
    definitions = schemas.lock(tenant_id, alone=False).definitions.values()
    permissions = (each for definition in definitions for each in definition.permissions.values())
    return any(isinstance(part, Exclusion) for each in permissions for part in subexpressions(each))


def _relationship(row: Row) -> Relationship:
    names = ("object_type", "object_id", "relation", "subject_type", "subject_id", "subject_relation", "caveat")
    expires = row["expires"] and datetime.fromisoformat(row["expires"])
    return relationship_of([*(row[name] for name in names), row["context"], expires])
