"""Traverses the relationship graph from a subject or an object.

The results are a superset of what permissions allow.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from django.db import connection

from control.relations.fact_rows import ALIVE, COLUMNS, relationship_of
from dataplane.errors import OverLimit
from dataplane.relations.relationship import Relationship, Subject, Thing

MAX_BELOW: Final = 100_000

_ABOVE = f"""
    WITH RECURSIVE reached (type, id) AS (
        SELECT %(type)s::text COLLATE "C", id COLLATE "C" FROM unnest(ARRAY[%(id)s::text, '*']) AS first (id)
        UNION
        SELECT r.object_type::text, r.object_id::text
        FROM reached x
        JOIN control_relation r ON r.tenant_id = %(tenant)s AND r.subject_type = x.type AND r.subject_id = x.id
        WHERE {ALIVE}
    )
    SELECT id FROM reached WHERE type = %(wanted)s AND id > %(after)s AND id <> '*'
    ORDER BY id LIMIT %(limit)s
    """

_BELOW = f"""
    WITH RECURSIVE reached (type, id) AS (
        SELECT type COLLATE "C", id COLLATE "C" FROM unnest(%(types)s::text[], %(ids)s::text[]) AS first (type, id)
        UNION
        SELECT r.subject_type::text, r.subject_id::text
        FROM reached x
        JOIN control_relation r ON r.tenant_id = %(tenant)s AND r.object_type = x.type AND r.object_id = x.id
        WHERE {ALIVE}
    )
    SELECT {COLUMNS} FROM reached x
    JOIN control_relation r ON r.tenant_id = %(tenant)s AND r.object_type = x.type AND r.object_id = x.id
    WHERE {ALIVE}
    LIMIT {MAX_BELOW + 1}
    """


def objects_above(tenant_id: int, subject: Subject, type_name: str, *, after: str, limit: int) -> list[str]:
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
        cursor.execute(_ABOVE, parameters)
        return [row[0] for row in cursor.fetchall()]


def relationships_below(tenant_id: int, things: Sequence[Thing]) -> list[Relationship]:
    """Return the relationships reachable from the objects. Raises `OverLimit` above `MAX_BELOW`."""
    types, ids = [thing.type for thing in things], [thing.id for thing in things]
    with connection.cursor() as cursor:
        cursor.execute(_BELOW, {"tenant": tenant_id, "types": types, "ids": ids})
        rows = cursor.fetchall()
    if len(rows) > MAX_BELOW:
        raise OverLimit(f"More than {MAX_BELOW} relationships lead to {things[0]}, too many to list who they let in.")
    return [relationship_of(row) for row in rows]
