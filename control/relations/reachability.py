"""Traverses the relationship graph from a subject or an object.

The results are a superset of what permissions allow.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from django.db import connection

from control.relations.fact_rows import COLUMNS, NOT_EXPIRED, relationship_of
from dataplane.errors import OverLimit
from dataplane.relations.relationship import ObjectRef, Relationship, Subject

MAX_REACHABLE: Final = 100_000

_FROM_SUBJECT = f"""
    WITH RECURSIVE reached (type, id) AS (
        SELECT %(type)s::text COLLATE "C", id COLLATE "C" FROM unnest(ARRAY[%(id)s::text, '*']) AS first (id)
        UNION
        SELECT r.object_type::text, r.object_id::text
        FROM reached x
        JOIN control_relation r ON r.tenant_id = %(tenant)s AND r.subject_type = x.type AND r.subject_id = x.id
        WHERE {NOT_EXPIRED}
    )
    SELECT id FROM reached WHERE type = %(wanted)s AND id > %(after)s AND id <> '*'
    ORDER BY id LIMIT %(limit)s
    """

_FROM_OBJECTS = f"""
    WITH RECURSIVE reached (type, id) AS (
        SELECT type COLLATE "C", id COLLATE "C" FROM unnest(%(types)s::text[], %(ids)s::text[]) AS first (type, id)
        UNION
        SELECT r.subject_type::text, r.subject_id::text
        FROM reached x
        JOIN control_relation r ON r.tenant_id = %(tenant)s AND r.object_type = x.type AND r.object_id = x.id
        WHERE {NOT_EXPIRED}
    )
    SELECT {COLUMNS} FROM reached x
    JOIN control_relation r ON r.tenant_id = %(tenant)s AND r.object_type = x.type AND r.object_id = x.id
    WHERE {NOT_EXPIRED}
    LIMIT {MAX_REACHABLE + 1}
    """


def reachable_objects(tenant_id: int, subject: Subject, type_name: str, *, after: str, limit: int) -> list[str]:
    """Return the IDs of the objects of a type that are reachable from the subject, in byte order."""
    parameters: dict[str, Any] = {
        "tenant": tenant_id,
        "type": subject.type,
        "id": subject.id,
        "wanted": type_name,
        "after": after,
        "limit": limit,
    }
    with connection.cursor() as cursor:
        cursor.execute(_FROM_SUBJECT, parameters)
        return [row[0] for row in cursor.fetchall()]


def reachable_relationships(tenant_id: int, refs: Sequence[ObjectRef]) -> list[Relationship]:
    """Return the relationships reachable from the objects. Raises `OverLimit` above `MAX_REACHABLE`."""
    types, ids = [ref.type for ref in refs], [ref.id for ref in refs]
    with connection.cursor() as cursor:
        cursor.execute(_FROM_OBJECTS, {"tenant": tenant_id, "types": types, "ids": ids})
        rows = cursor.fetchall()
    if len(rows) > MAX_REACHABLE:
        raise OverLimit(f"More than {MAX_REACHABLE} relationships lead to {refs[0]}, too many to list who they let in.")
    return [relationship_of(row) for row in rows]
