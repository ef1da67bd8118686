"""Writes relationship rows in batches and queries them by filter, within the caller's transaction."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any, Final

from django.db import connection

from control.relations.change_log import TABLE as CHANGES
from control.relations.fact_rows import COLUMNS, NOT_EXPIRED, relationship_of
from dataplane.relations import ELLIPSIS
from dataplane.relations.api_types import MAX_UPDATES, RelationshipFilter
from dataplane.relations.relationship import Relationship, parse_relationship

_KEY: Final = "object_type, object_id, relation, subject_type, subject_id, subject_relation"
_INPUT_ROWS = """
    SELECT %(tenant)s::bigint, * FROM unnest(
        %(object_type)s::text[], %(object_id)s::text[], %(relation)s::text[],
        %(subject_type)s::text[], %(subject_id)s::text[], %(subject_relation)s::text[],
        %(caveat)s::text[], %(context)s::text[]::jsonb[], %(expires)s::timestamptz[]
    )
    """
_TOUCH = f"""
    INSERT INTO control_relation AS r (tenant_id, {COLUMNS}, written)
    SELECT *, statement_timestamp() FROM ({_INPUT_ROWS}) AS given
    ORDER BY 2, 3, 4, 5, 6, 7  -- in one order, so that no two writers wait for each other
    ON CONFLICT (tenant_id, {_KEY}) DO UPDATE
    SET caveat = excluded.caveat, context = excluded.context, expires = excluded.expires, written = excluded.written
    """
_CREATE = _TOUCH + " WHERE r.expires <= now()"
_TEXT = f"""concat(
        r.object_type, ':', r.object_id, '#', r.relation, '@', r.subject_type, ':', r.subject_id,
        '#' || nullif(r.subject_relation, '{ELLIPSIS}')
    )"""
_REMOVE = f"""
    DELETE FROM control_relation r USING ({_INPUT_ROWS}) AS given (tenant_id, {COLUMNS})
    WHERE (r.tenant_id, {", ".join(f"r.{name}" for name in _KEY.split(", "))})
        = (given.tenant_id, {", ".join(f"given.{name}" for name in _KEY.split(", "))})
    RETURNING {_TEXT}
    """
_HAS_GROWN = """
    SELECT pg_relation_size(oid) / current_setting('block_size')::bigint > 20 + 10 * relpages
    FROM pg_class WHERE oid = 'control_relation'::regclass
    """
_CONDITIONS: Final = {
    "object_type": "r.object_type = %(object_type)s",
    "object_id": "r.object_id = %(object_id)s",
    "object_id_prefix": "r.object_id ^@ %(object_id_prefix)s",
    "relation": "r.relation = %(relation)s",
    "subject_type": "r.subject_type = %(subject_type)s",
    "subject_id": "r.subject_id = %(subject_id)s",
    "subject_relation": "r.subject_relation = %(subject_relation)s",
}


def analyze_if_grown() -> None:
    """Run ANALYZE if the table has grown substantially.

    PostgreSQL refreshes statistics only about once a minute, and would plan checks for the old size until then.
    """
    with connection.cursor() as cursor:
        cursor.execute(_HAS_GROWN)
        if cursor.fetchone() == (True,):
            cursor.execute("ANALYZE (SKIP_LOCKED) control_relation")


def touch(tenant_id: int, relationships: Sequence[Relationship]) -> None:
    _run(_TOUCH, _values(tenant_id, relationships))


def create(tenant_id: int, relationships: Sequence[Relationship]) -> int:
    """Insert relationships and return how many were created, not counting those that already exist."""
    return _run(_CREATE, _values(tenant_id, relationships))


def remove(tenant_id: int, relationships: Sequence[Relationship]) -> list[Relationship]:
    """Delete relationships and return those that existed, without their caveats and expirations."""
    with connection.cursor() as cursor:
        cursor.execute(_REMOVE, _values(tenant_id, relationships))
        return [parse_relationship(text) for (text,) in cursor.fetchall()]


def remove_matching(tenant_id: int, relation_filter: RelationshipFilter, *, limit: int | None) -> int:
    """Delete the relationships that match a filter and return their number.

    There may be millions, so the same statement writes the change log. The caller must hold the tenant's exclusive
    schema lock.
    """
    where, values = _where(tenant_id, relation_filter)
    rows = f"SELECT r.ctid FROM control_relation r WHERE {where} ORDER BY {_KEY} LIMIT %(limit)s FOR UPDATE"
    statement = f"""
        WITH gone AS (
            DELETE FROM control_relation r WHERE ctid = ANY (ARRAY({rows})) RETURNING '-' || {_TEXT} AS line
        ), numbered AS (
            SELECT line, row_number() OVER () / {MAX_UPDATES} AS part FROM gone
        ), recorded AS (
            INSERT INTO {CHANGES} (tenant_id, updates)
            SELECT %(tenant)s, string_agg(line, E'\\n') FROM numbered GROUP BY part ORDER BY part
        )
        SELECT count(*) FROM gone
        """
    with connection.cursor() as cursor:
        cursor.execute(statement, values | {"limit": limit})
        [(count,)] = cursor.fetchall()
        return int(count)


def find(
    tenant_id: int, relation_filter: RelationshipFilter, *, limit: int, after: Relationship | None = None
) -> list[Relationship]:
    """Return the unexpired relationships that match a filter, in primary key order."""
    where, values = _where(tenant_id, relation_filter)
    if after is not None:
        where += f" AND ({_KEY}) > (%(after)s)".replace("%(after)s", ", ".join(f"%(after_{n})s" for n in range(6)))
        values |= {f"after_{number}": part for number, part in enumerate(_key(after))}
    with connection.cursor() as cursor:
        cursor.execute(
            f"SELECT {COLUMNS} FROM control_relation r WHERE {where} ORDER BY {_KEY} LIMIT %(limit)s",
            values | {"limit": limit},
        )
        return [relationship_of(row) for row in cursor.fetchall()]


def _where(tenant_id: int, relation_filter: RelationshipFilter) -> tuple[str, dict[str, Any]]:
    given = {name: getattr(relation_filter, name) for name in _CONDITIONS if getattr(relation_filter, name) is not None}
    return " AND ".join(["r.tenant_id = %(tenant)s", NOT_EXPIRED, *map(_CONDITIONS.__getitem__, given)]), {
        "tenant": tenant_id,
        **given,
    }


def _key(relationship: Relationship) -> tuple[str, ...]:
    resource, subject = relationship.resource, relationship.subject
    return resource.type, resource.id, relationship.relation, subject.type, subject.id, subject.relation


def _values(tenant_id: int, relationships: Sequence[Relationship]) -> dict[str, Any]:
    parts = zip(*map(_key, relationships), strict=True)
    return {
        "tenant": tenant_id,
        **{name: list(column) for name, column in zip(_KEY.split(", "), parts, strict=True)},
        "caveat": [each.caveat for each in relationships],
        "context": [json.dumps(dict(each.context)) if each.context else None for each in relationships],
        "expires": [each.expires for each in relationships],
    }


def _run(statement: str, values: dict[str, Any]) -> int:
    with connection.cursor() as cursor:
        cursor.execute(statement, values)
        return int(cursor.rowcount)
