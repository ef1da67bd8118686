"""Loads the tables of a snapshot, and prepares the databases for the data that is newer than it.

The functions work in the caller's transaction and may be repeated.
"""

# ruff: noqa: S608 - the statements are built from constants

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final

from psycopg.types.json import Jsonb

from anvil_durability.backup.rows.replace_rows import TableDumps, load_regional, replace_rows
from anvil_durability.backup.rows.snapshot import Connection
from anvil_durability.backup.rows.tables import advance_sequences, wide_sequences
from anvil_durability.backup.targets.packed_files import read_table_dump
from anvil_durability.snapshots.catalog import LEASE_NAME, SnapshotCatalog
from anvil_durability.snapshots.descriptor import SnapshotContents
from anvil_durability.snapshots.reader import ShardFiles, SnapshotSource
from control.services.accounts import purge_stops
from dataplane.crypto.envelope import Envelope
from dataplane.jobs.key_usage import NAME as KEY_USES
from dataplane.jobs.scans.orphans import held_state
from dataplane.jobs.scans.pass_names import orphans_name
from dataplane.metadata.database.tables import JOURNAL, LEASE

SEQUENCE_GAP: Final = 1_000_000_000
"""The amount by which sequences are advanced.

Numbers issued after the snapshot still appear in session tokens and delivered events, so they must not be reused.
"""

_HOLDER: Final = "anvil recover"
_SET_CURSOR: Final = f"""
    INSERT INTO {LEASE} (name, holder, token, expires, cursor) VALUES (%s, '{_HOLDER}', 1, now(), %s)
    ON CONFLICT (name) DO UPDATE SET cursor = excluded.cursor
    """
# A load empties the journal and saves the catalog. Clients add to the journal, and nodes take the catalog's lease.
_IS_UNUSED_SINCE_LOAD: Final = f"""
    SELECT FROM {LEASE} WHERE name = '{LEASE_NAME}' AND holder = '{_HOLDER}' AND NOT EXISTS (SELECT FROM {JOURNAL})
    """


def load_global_tables(
    connection: Connection, files: ShardFiles, contents: SnapshotContents, envelope: Envelope
) -> None:
    replace_rows(connection, _table_dumps(files, contents, "global", envelope))
    _skip_sequence_values(connection, contents, "global")
    purge_stops.stop_restored(connection)


def load_regional_tables(
    connection: Connection, files: ShardFiles, contents: SnapshotContents, envelope: Envelope
) -> None:
    load_regional(connection, contents.manifest.region, _table_dumps(files, contents, "regional", envelope))
    _skip_sequence_values(connection, contents, "regional")
    # The uses of a server key are counted by the journal's sequence, and the gap is not a use.
    row = connection.execute(f"SELECT cursor FROM {LEASE} WHERE name = %s", [KEY_USES]).fetchone()
    first_numbers = (row and row[0]) or dict.fromkeys(contents.manifest.keys, 0)
    _set_cursor(connection, KEY_USES, {key_id: number + SEQUENCE_GAP for key_id, number in first_numbers.items()})


def hold_unknown_shards(connection: Connection, store_numbers: Iterable[int]) -> None:
    """Prevent the orphan sweeps from deleting files that have no database row, until an operator requests it."""
    for number in store_numbers:
        _set_cursor(connection, orphans_name(number), held_state().as_cursor())


def save_catalog(connection: Connection, catalog: SnapshotCatalog) -> None:
    _set_cursor(connection, LEASE_NAME, catalog.as_cursor())


def is_unused_since_load(connection: Connection) -> bool:
    """Return whether a recovery has loaded this regional database, and no node has used it since."""
    return connection.execute(_IS_UNUSED_SINCE_LOAD).rowcount > 0


def _table_dumps(files: ShardFiles, contents: SnapshotContents, database: str, envelope: Envelope) -> TableDumps:
    source = SnapshotSource(files, contents)
    for table in contents.manifest.tables:
        if table["database"] == database:
            yield read_table_dump(source, table, envelope)


def _skip_sequence_values(connection: Connection, contents: SnapshotContents, database: str) -> None:
    last = contents.manifest.sequences[database]
    ahead = {name: last.get(name, 0) + SEQUENCE_GAP for name in wide_sequences(connection)}
    advance_sequences(connection, {**last, **ahead})


def _set_cursor(connection: Connection, name: str, cursor: Any) -> None:
    connection.execute(_SET_CURSOR, [name, Jsonb(cursor)])
