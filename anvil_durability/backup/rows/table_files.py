"""Writes the tables of both databases as compressed, encrypted files, for backups and for metadata snapshots."""

from __future__ import annotations

from collections.abc import Generator, Mapping, Sequence

from anvil_durability.backup.manifest import Manifest, ManifestFile, backup_folder
from anvil_durability.backup.progress import BackupProgress
from anvil_durability.backup.rows.snapshot import Connection, Snapshot
from anvil_durability.backup.rows.tables import DATABASES, columns_of, dump_table, sequence_values
from anvil_durability.backup.server_keys import key_check_values
from anvil_durability.backup.targets.base import FileSink
from anvil_durability.backup.targets.packed_files import PackedFile
from anvil_durability.databases.migration_state import APPLIED_QUERY
from anvil_durability.options import DurabilityOptions
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing


def write_tables(
    options: DurabilityOptions,
    instant: Snapshot,
    sink: FileSink,
    backup_id: str,
    *,
    version: str,
    tables: Mapping[str, Sequence[str]],
    progress: BackupProgress,
) -> Manifest:
    """Write one file for each of the `tables` (by database alias) and return a manifest without a list of blobs.

    The files are written one after another, in the order of the manifest.
    """
    envelope = Envelope(KeyRing(*options.secret_keys))
    files = []
    for database, alias in DATABASES.items():
        connection = instant.connections[alias]
        for table in tables[alias]:
            columns = columns_of(connection, table)
            name = f"{backup_folder(backup_id)}/{database}/{table}"
            file = write_lines(sink, name, dump_table(connection, table, columns), envelope)
            progress.rows += file["rows"]
            files.append({"database": database, "table": table, "columns": columns, **file})
    return Manifest(
        id=backup_id,
        instant=instant.moment.isoformat(),
        region=options.region,
        version=version,
        keys=key_check_values(options.secret_keys[1], backup_id),
        migrations={name: _migrations(instant.connections[alias]) for name, alias in DATABASES.items()},
        sequences={name: sequence_values(instant.connections[alias]) for name, alias in DATABASES.items()},
        tables=files,
        blobs={},
    )


def write_lines(sink: FileSink, name: str, text: Generator[bytes], envelope: Envelope | None) -> ManifestFile:
    """Write the lines as one packed file and return its description. `text` is closed afterwards."""
    packed, rows = PackedFile(sink, name, envelope), 0
    try:
        for line in text:
            packed.write(line)
            rows += 1
        return {"rows": rows, **packed.close()}
    finally:
        text.close()  # An unfinished COPY holds its connection's lock, which the rollback needs.
        packed.abandon()


def _migrations(connection: Connection) -> list[str]:
    return sorted(f"{app}.{name}" for app, name in connection.execute(APPLIED_QUERY))
