"""Limits what a cut-off region can change in its copy, and repeats those changes in the global database later.

Only changes that cannot conflict are allowed: what the region reports about its own nodes, drives and deliveries, audit
entries, and disabling. A key that was disabled here is therefore disabled everywhere once the link returns.
"""

# ruff: noqa: S608 - the names are constants, or come from the catalog

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any, Final

from psycopg import sql

from control.global_copy.tables import AUDIT_TABLE, Table

REFUSED: Final = "55A01"
"""The SQLSTATE of a change that the copy does not take."""
BEGIN_COPYING: Final = "SET LOCAL anvil.copying = on"
_BATCH_SIZE: Final = 1000
_DISABLING: Final = ("enabled", "disabled_by")
_OUTCOME: Final = ("is_failing", "last_error", "last_error_at")
_WRITABLE_COLUMNS: Final = {
    "control_tenant": _DISABLING,
    "control_app": _DISABLING,
    "control_credential": _DISABLING,
    "control_adminuser": ("password", "suspended"),  # Disabling a key or an app ends the console sessions from it.
    "control_webhook": _OUTCOME,
    "control_remote": (*_OUTCOME, "failing_bucket"),
    "control_node": ("hostname", "api_address", "cluster_addresses", "version", "started_at", "event_targets"),
    "control_store": (
        "last_seen_at", "capacity_bytes", "free_bytes", "weight", "drive", "disk", "detected_type", "path", "fault",
        "fault_detail", "fault_reported_at", "io_errors", "is_slow", "read_latency_seconds", "utilization",
    ),
}  # fmt: skip

# The lock keeps a round from overwriting a change that it has not repeated. The changes of one row are merged.
_GUARD: Final = f"""
    CREATE OR REPLACE FUNCTION global_copy_guard() RETURNS trigger LANGUAGE plpgsql AS $$
    DECLARE
        changed jsonb;
        earlier jsonb;
    BEGIN
        IF TG_OP = 'INSERT' AND TG_TABLE_NAME = '{AUDIT_TABLE}' THEN
            INSERT INTO global_copy_change (table_name, fields) VALUES (TG_TABLE_NAME, to_jsonb(NEW) - 'id');
            RETURN NULL;
        ELSIF TG_OP = 'UPDATE' THEN
            SELECT jsonb_object_agg(key, value) INTO changed FROM jsonb_each(to_jsonb(NEW))
            WHERE value <> to_jsonb(OLD) -> key OR (key = 'disabled_by' AND to_jsonb(NEW) -> 'enabled' = 'false'
                AND to_jsonb(OLD) -> 'enabled' = 'true');
            IF changed IS NULL THEN
                RETURN NULL;
            END IF;
        END IF;
        IF (changed - TG_ARGV = '{{}}' AND NOT changed @> '{{"enabled": true}}'
            AND NOT changed @> '{{"suspended": true}}' AND starts_with(coalesce(changed ->> 'password', '!'), '!')
        ) IS NOT TRUE THEN
            RAISE EXCEPTION '% on %', TG_OP, TG_TABLE_NAME USING ERRCODE = '{REFUSED}';
        END IF;
        PERFORM FROM global_copy FOR SHARE;
        DELETE FROM global_copy_change WHERE table_name = TG_TABLE_NAME AND row_id = NEW.id
        RETURNING fields INTO earlier;
        INSERT INTO global_copy_change (table_name, row_id, fields)
        VALUES (TG_TABLE_NAME, NEW.id, coalesce(earlier, '{{}}') || changed);
        RETURN NULL;
    END $$ SET search_path FROM CURRENT
    """
_TAKE: Final = f"""
    DELETE FROM global_copy_change WHERE id IN (SELECT id FROM global_copy_change ORDER BY id LIMIT {_BATCH_SIZE})
    RETURNING id, table_name, row_id, fields::text
    """
_UPDATE: Final = sql.SQL(
    "UPDATE {table} SET ({columns}) = (SELECT {columns} FROM jsonb_populate_record(NULL::{table}, {fields})) "
    "WHERE id = {row_id}"
)
# An earlier attempt may have been committed although its answer was lost.
_INSERT: Final = sql.SQL(
    "INSERT INTO {table} ({columns}) SELECT {columns} FROM jsonb_populate_record(NULL::{table}, {fields}) AS new "
    "WHERE NOT EXISTS (SELECT FROM {table} WHERE (created_at, action, target, request_id) "
    "= (new.created_at, new.action, new.target, new.request_id))"
)
_INVALIDATE_ALL: Final = "SELECT pg_notify('anvil_invalidate', 'everything:')"


def guard(copy: Any, tables: Iterable[Table]) -> None:
    """Install the triggers that refuse or record each change of the copy's tables, except those of a round."""
    copy.execute(_GUARD)
    for table in tables:
        copy.execute(
            f"CREATE TRIGGER guard AFTER INSERT OR UPDATE OR DELETE ON {table.name} FOR EACH ROW "
            "WHEN (current_setting('anvil.copying', true) IS DISTINCT FROM 'on') "
            f"EXECUTE FUNCTION global_copy_guard({', '.join(_WRITABLE_COLUMNS.get(table.name, ()))})"
        )


def record_disabling(copy: Any, table: str, row_id: int) -> None:
    fields = json.dumps({"enabled": False, "disabled_by": ""})
    copy.execute(
        "DELETE FROM global_copy_change WHERE table_name = %(table)s AND row_id = %(id)s; "
        "INSERT INTO global_copy_change (table_name, row_id, fields) VALUES (%(table)s, %(id)s, %(fields)s)",
        {"table": table, "id": row_id, "fields": fields},
    )


def exist(copy: Any) -> bool:
    copy.execute("SELECT EXISTS (SELECT FROM global_copy_change)")
    return bool(copy.fetchone()[0])


def repeat(original: Any, copy: Any) -> None:
    """Apply the recorded changes to the global database. Call this in a transaction that has locked the copy."""
    while exist(copy):
        copy.execute(_TAKE)
        changes = sorted(copy.fetchall())
        statements = [_statement(*change).as_string(original.connection) for _, *change in changes]
        if any(_WRITABLE_COLUMNS.get(table) == _DISABLING for _, table, _, _ in changes):
            statements.append(_INVALIDATE_ALL)
        original.execute("; ".join(statements))  # This is one round trip and one transaction.
        if any(row_id is None for _, _, row_id, _ in changes):
            copy.execute(f"DELETE FROM {AUDIT_TABLE}")


def _statement(table: str, row_id: int | None, fields: str) -> sql.Composed:
    columns = sql.SQL(", ").join(map(sql.Identifier, json.loads(fields)))
    template = _INSERT if row_id is None else _UPDATE
    return template.format(table=sql.Identifier(table), columns=columns, fields=fields, row_id=row_id)
