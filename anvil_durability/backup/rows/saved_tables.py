"""Reads the rows of a backup's table files without loading them into a database."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from anvil_durability.backup.manifest import Manifest
from anvil_durability.backup.rows.tables import decode_copy_field
from anvil_durability.backup.targets.base import FileSource
from anvil_durability.backup.targets.packed_files import lines, read_unpacked
from dataplane.crypto.envelope import Envelope

Row = Mapping[str, str | None]
"""A row as a mapping from column name to text, with None for NULL."""


class SavedTables:
    """A reader for the table files of a backup.

    Reading a damaged file raises `BackupFailed`, at the latest after its last row.
    """

    def __init__(self, source: FileSource, manifest: Manifest, envelope: Envelope) -> None:
        self._source = source
        self._files = {table["table"]: table for table in manifest.tables}
        self._envelope = envelope

    def __contains__(self, table: str) -> bool:
        return table in self._files

    def columns(self, table: str) -> list[str]:
        return list(self._files[table]["columns"])

    def lines(self, table: str, **equal: str) -> Iterator[bytes]:
        """Yield the rows in the format of COPY, without line ends. `equal` filters by the text of columns."""
        wanted = [(self.columns(table).index(column), value) for column, value in equal.items()]
        for line in lines(read_unpacked(self._source, self._files[table], self._envelope)):
            if all(decode_copy_field(line.split(b"\t", index + 1)[index]) == value for index, value in wanted):
                yield line

    def rows(self, table: str, **equal: str) -> Iterator[Row]:
        columns = self.columns(table)
        for line in self.lines(table, **equal):
            yield dict(zip(columns, map(decode_copy_field, line.split(b"\t")), strict=True))
