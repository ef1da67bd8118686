"""Loads only the relationships needed to check a permission, regardless of how many the tenant has.

The query walks from the subject to the subject sets that contain it (such as `group:staff#member`), and from the
objects to related ones along the schema's arrows (such as `parent->view`). For the objects reached, it loads only
relationships to the subject, the wildcard or a set. It is a single statement and therefore sees one snapshot.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Sequence
from datetime import datetime
from typing import Any, Final

from django.db import connection

from dataplane.errors import OverLimit
from dataplane.relations.relationship import ObjectRef, Relationship, Subject
from dataplane.relations.schema import Schema

MAX_FACTS: Final = 20_000
"""The maximum number of relationships loaded for one check. A user in 10,000 groups needs 10,000."""

COLUMNS: Final = (
    "object_type, object_id, relation, subject_type, subject_id, subject_relation, caveat, context, expires"
)
NOT_EXPIRED: Final = "(r.expires IS NULL OR r.expires > now())"

_FACTS = """
    SELECT * FROM control_relation_facts(
        %s, %s, %s, %s, %s::text[], %s::text[], %s::text[], %s::text[], %s::text[], %s::text[], %s::text[], %s::text[]
    )
    """
"""The call to the SQL function defined in migration `0016_relation_facts`.

A changed function needs a new name, because nodes running different releases call it.
"""


def load_facts(
    tenant_id: int, schema: Schema, subject: Subject, refs: Collection[ObjectRef], *, sets: bool
) -> tuple[datetime | None, list[Relationship]]:
    """Return the schema's modification time and the relationships relevant to the subject and objects.

    With `sets`, the subject's set memberships are included. Raises `OverLimit` above `MAX_FACTS` relationships.
    """
    parameters: list[Any] = [
        tenant_id,
        subject.type,
        subject.id,
        subject.relation,
        [ref.type for ref in refs],
        [ref.id for ref in refs],
        *_split(schema.subject_sets if sets else ()),
        *_split(schema.arrows),
        *_split(schema.relations),
    ]
    with connection.cursor() as cursor:
        cursor.execute(_FACTS, parameters)
        rows = cursor.fetchall()
    if len(rows) > MAX_FACTS:
        raise OverLimit(f"More than {MAX_FACTS} relationships bear on {subject}, too many to check.")
    return rows[0][0], [relationship_of(row[1:]) for row in rows if row[1] is not None]


def relationship_of(row: Sequence[Any]) -> Relationship:
    """Convert a row of `COLUMNS` to a `Relationship`."""
    object_type, object_id, relation, subject_type, subject_id, subject_relation, caveat, context, expires = row
    subject = Subject(subject_type, subject_id, subject_relation)
    return Relationship(ObjectRef(object_type, object_id), relation, subject, caveat, _json(context), expires)


def _json(context: Any) -> dict[str, Any]:
    if context is None:
        return {}
    return dict(json.loads(context) if isinstance(context, str) else context)


def _split(pairs: Iterable[tuple[str, str]]) -> tuple[list[str], list[str]]:
    found = list(pairs)
    return [pair[0] for pair in found], [pair[1] for pair in found]
