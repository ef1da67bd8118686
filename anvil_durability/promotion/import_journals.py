"""Adds what imports have recorded in a superseded database, so that a repeated import brings no deleted data back."""

from __future__ import annotations

from typing import Final

from django.db import connection
from psycopg import sql

from anvil_durability.backup.rows.snapshot import Connection
from anvil_durability.backup.rows.tables import dump_query, load
from anvil_durability.snapshots.introspection import has_table
from control.models import ImportEntry
from control.services.import_records import ENTRY_OVERHEAD_BYTES

_RECORD: Final = ("tenant_id", "source", "is_finished", "gaps", "gaps_digest", "accepted_digest")
_ENTRY: Final = ("id", "record_id", "journal", "key", "value")
_CREATE: Final = """
    CREATE TEMPORARY TABLE former_import ON COMMIT DROP AS SELECT * FROM control_importrecord LIMIT 0;
    CREATE TEMPORARY TABLE former_import_entry ON COMMIT DROP AS SELECT * FROM control_importentry LIMIT 0
    """
# Each write gives an entry a new ID, and a promotion skips IDs. The higher one is thus the later one, or else ours.
_MERGE: Final = f"""
    ANALYZE former_import, former_import_entry;
    INSERT INTO control_importrecord (size_bytes, {", ".join(_RECORD)})
    SELECT 0, {", ".join(_RECORD)} FROM former_import WHERE tenant_id IN (SELECT id FROM control_tenant)
    ON CONFLICT (tenant_id, source) DO NOTHING;
    INSERT INTO control_importentry AS present ({", ".join(_ENTRY)})
    SELECT CASE WHEN taken.id IS NULL THEN entry.id
        ELSE nextval(pg_get_serial_sequence('control_importentry', 'id')) END,
        ours.id, entry.journal, entry.key, entry.value
    FROM former_import_entry entry JOIN former_import theirs ON theirs.id = entry.record_id
        JOIN control_importrecord ours USING (tenant_id, source)
        LEFT JOIN control_importentry taken ON taken.id = entry.id
    WHERE NOT EXISTS (
        SELECT FROM control_importentry later
        WHERE (later.record_id, later.journal, later.key) = (ours.id, entry.journal, entry.key) AND later.id >= entry.id
    )
    ON CONFLICT (record_id, journal, key) DO UPDATE SET id = excluded.id, value = excluded.value;
    UPDATE control_importrecord record SET size_bytes = (
        SELECT coalesce(sum(length(value) + {ENTRY_OVERHEAD_BYTES}), 0) FROM control_importentry
        WHERE record_id = record.id
    ) WHERE (tenant_id, source) IN (SELECT tenant_id, source FROM former_import)
    """  # noqa: S608 - it is built from constants


def adopt(former: Connection) -> None:
    """Merge the journals in the running transaction. No entry is deleted, because only a missing one does harm."""
    if not has_table(former, ImportEntry._meta.db_table):
        return
    with connection.cursor() as cursor, connection.wrap_database_errors:
        cursor.execute(_CREATE)
        for table, target, columns in (
            ("control_importrecord", "former_import", ("id", *_RECORD)),
            ("control_importentry", "former_import_entry", _ENTRY),
        ):
            query = sql.SQL("SELECT {} FROM {}").format(
                sql.SQL(", ").join(map(sql.Identifier, columns)), sql.SQL(table)
            )
            load(connection.connection, target, columns, dump_query(former, query))
        cursor.execute(_MERGE)
