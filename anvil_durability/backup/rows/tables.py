"""Dumps and loads tables in PostgreSQL's COPY text format, with one line per row and tab-separated columns.

The set of tables is derived from the Django models, so new tables are backed up automatically.
"""

# ruff: noqa: S608 - names of tables are ours

from __future__ import annotations

import re
from collections.abc import Generator, Iterator, Mapping, Sequence
from typing import Any, Final

from django.apps import apps
from psycopg import sql

from anvil_durability.backup.rows.snapshot import Connection
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS, alias_of
from control.services.topology.regions import PAUSE_LEASE
from dataplane.erasure.stripes import SEAL_BYTES
from dataplane.jobs.key_usage import NAME as KEY_USES
from dataplane.metadata.database.tables import (
    BLOB,
    CLASS_CHANGE,
    COMPRESSION_CHANGE,
    COMPRESSION_SAVING,
    INDEX_DOCUMENT,
    INDEX_ENTRY,
    INDEX_PASSAGE,
    INDEX_RETRY,
    JOURNAL,
    JOURNAL_CURSOR,
    LEASE,
    OBJECT_VERSION,
    PACK,
    PACK_STATE,
    RETIRED_BLOBS,
    STAGED_VERSION,
    TASK,
    TIER_COPY,
    TRACE_WATCHER,
    TRACED,
    UPLOAD_PART,
    USAGE_BATCH,
    USAGE_DAY,
    USAGE_LEDGER,
    USAGE_WRITER,
    VERSION_PART,
)
from dataplane.metadata.models.region import DEPLOYMENT_LEASE
from dataplane.metadata.models.trace import LogLineRow
from dataplane.metadata.tasks.kinds import TaskKind

DATABASES: Final = {"global": GLOBAL_ALIAS, "regional": REGIONAL_ALIAS}
"""The database aliases, by the names used in a manifest."""
SCHEDULE: Final = "control_backupschedule"
TOPOLOGY_TABLES: Final = ("control_cell", "control_node", "control_store")
"""The tables that describe the cluster's topology. They are not backed up, because a restored cluster has its own."""
RESTORE_LEASE: Final = "restore"
_LOG_LINE: Final = LogLineRow._meta.db_table
_EXCLUDED_TABLES: Final = {
    GLOBAL_ALIAS: {
        *TOPOLOGY_TABLES, "control_cacheentry", "control_clustermember", "control_clustertoken", "control_lease",
        "control_formsubmission", "control_queuedchange", "control_regioncopy", "control_secretrotation",
        "control_task", "django_session",
    },
    REGIONAL_ALIAS: {
        INDEX_DOCUMENT, INDEX_ENTRY, INDEX_PASSAGE, INDEX_RETRY, JOURNAL, JOURNAL_CURSOR, LEASE, _LOG_LINE,
        PACK_STATE, STAGED_VERSION, TIER_COPY, TRACE_WATCHER, TRACED, COMPRESSION_CHANGE, COMPRESSION_SAVING,
        CLASS_CHANGE, USAGE_BATCH, USAGE_DAY, USAGE_LEDGER, USAGE_WRITER,
        "closed_tenant", "global_copy", "global_copy_change", "region_label", "replica_receipt", "store_number",
    },
}  # fmt: skip
"""The tables that are not backed up because they are transient or can be rebuilt.

A restored cluster must not know the copies on tiers, or it would delete those of the original.
"""
_ROW_FILTERS: Final = {
    BLOB: "WHERE refs > 0 ORDER BY id",
    # Only metadata snapshots include this table.
    LEASE: f"WHERE name IN ('{KEY_USES}', '{DEPLOYMENT_LEASE}', '{RESTORE_LEASE}', '{PAUSE_LEASE}')",
    TASK: f"""WHERE kind NOT IN (
        '{TaskKind.DELETE_OBJECT}', '{TaskKind.REPAIR_BLOB}', '{TaskKind.REBALANCE_BLOBS}', '{TaskKind.BACK_UP_BLOBS}'
    )""",
}
_ESCAPED: Final = re.compile(rb"\\(.)", re.DOTALL)
_CHARACTERS: Final = {b"b": b"\b", b"f": b"\f", b"n": b"\n", b"r": b"\r", b"t": b"\t", b"v": b"\v"}
BLOB_LIST: Final = f"""
    SELECT id, size + CASE WHEN encryption_key_id IS NULL THEN 0 ELSE {SEAL_BYTES} * (
        size / segment_bytes * ((segment_bytes + chunk - 1) / chunk) + (mod(size, segment_bytes) + chunk - 1) / chunk
    ) END
    FROM {BLOB}, LATERAL (SELECT coalesce(chunk_bytes, segment_bytes) AS chunk) unit WHERE refs > 0 ORDER BY id
    """
"""The query for the id and content length of each live blob. The length is `StripeLayout.content_bytes`."""
BLOB_REFERENCES: Final = f"""
    SELECT blob_id FROM {OBJECT_VERSION} WHERE blob_id IS NOT NULL
    UNION ALL SELECT blob_id FROM {VERSION_PART} UNION ALL SELECT blob_id FROM {UPLOAD_PART}
    UNION ALL SELECT id FROM {PACK} UNION ALL SELECT unnest(blob_ids) FROM {RETIRED_BLOBS}
    """
BLOBS_WITHOUT_ROW: Final = f"""
    SELECT blob_id, count(*) AS refs FROM ({BLOB_REFERENCES}) reference
    WHERE NOT EXISTS (SELECT FROM {BLOB} WHERE id = reference.blob_id) GROUP BY blob_id
    """
"""The query for the blobs that are referenced but have no row. Up to version 0.2.0, a restore left such references."""


def tables_of(alias: str) -> list[str]:
    models = (model for config in apps.get_app_configs() for model in config.get_models(include_auto_created=True))
    found = {model._meta.db_table for model in models if alias_of(model._meta.app_label) == alias}
    return sorted(found - _EXCLUDED_TABLES[alias])


def columns_of(connection: Connection, table: str) -> list[str]:
    query = """
        SELECT attname FROM pg_attribute
        WHERE attrelid = to_regclass(%s) AND attnum > 0 AND NOT attisdropped AND attgenerated = '' ORDER BY attnum
        """
    return [name for (name,) in connection.execute(query, [f'"{table}"'])]


def dump_table(connection: Connection, table: str, columns: Sequence[str]) -> Generator[bytes]:
    names = sql.SQL(", ").join(map(sql.Identifier, columns))
    selected = sql.SQL("SELECT {} FROM {} ").format(names, sql.Identifier(table))
    return dump_query(connection, selected + sql.SQL(_ROW_FILTERS.get(table, "")))


def dump_query(connection: Connection, query: sql.Composable) -> Generator[bytes]:
    """Yield each row of the query as a newline-terminated line in COPY format."""
    with connection.cursor() as cursor, cursor.copy(sql.SQL("COPY ({}) TO STDOUT").format(query)) as copy:
        for line in copy:
            yield bytes(line)


def load(connection: Connection, table: str, columns: Sequence[str], text: Iterator[bytes]) -> None:
    """Load the output of `dump_table` into a table. `text` may be split into chunks of any size."""
    names = sql.SQL(", ").join(map(sql.Identifier, columns))
    query = sql.SQL("COPY {} ({}) FROM STDIN").format(sql.Identifier(table), names)
    with connection.cursor() as cursor, cursor.copy(query) as copy:
        for piece in text:
            copy.write(piece)


def decode_copy_field(field: bytes) -> str | None:
    """Decode a column value in COPY format. Return None for NULL."""
    if field == b"\\N":
        return None
    return _ESCAPED.sub(lambda found: _CHARACTERS.get(found[1], found[1]), field).decode()


def sequence_values(connection: Connection) -> dict[str, int]:
    """Return the last value of each sequence that has been used."""
    query = """
        SELECT sequencename, last_value FROM pg_sequences WHERE schemaname = current_schema() AND last_value IS NOT NULL
        """
    return dict(connection.execute(query).fetchall())


def wide_sequences(connection: Connection) -> list[str]:
    """Return the sequences that have room for a gap."""
    query = "SELECT sequencename FROM pg_sequences WHERE schemaname = current_schema() AND data_type = 'int8'::regtype"
    return [name for (name,) in connection.execute(query)]


def advance_sequences(connection: Connection, numbers: Mapping[str, int]) -> None:
    """Advance each sequence to at least the given value, so that no value is issued twice."""
    known: Mapping[str, Any] = sequence_values(connection)
    for name, last in numbers.items():
        wanted = [max(last, known.get(name, 1)), f'"{name}"']  # A sequence that a later version has dropped is skipped.
        connection.execute("SELECT setval(found, %s) FROM to_regclass(%s) AS found WHERE found IS NOT NULL", wanted)
