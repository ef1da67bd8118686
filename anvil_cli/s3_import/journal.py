"""Records what imports wrote, so that a later run can distinguish changes at the source from changes at the target.

Each bucket has one SQLite file, of which the target keeps a copy. The current run's listings are stored in temporary
tables, which bounds memory and makes the comparison independent of the order in which a store lists its keys.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Final

from anvil.s3.client import ObjectPath
from anvil_cli.s3_import.attributes import VersionAttributes
from anvil_cli.s3_import.journal_file import PAGE_SIZE, JournalFile, RecordedTables
from anvil_cli.s3_import.listing import TICK, ImportListingEntry, SourceVersion
from dataplane.contracts.guards import ObservedVersion

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_LISTING_COLUMNS: Final = (
    "key TEXT, id TEXT, size INT, etag TEXT, modified INT, is_marker INT, is_latest INT, owner TEXT"
)
RECORDED_TABLES: Final[RecordedTables] = {
    "copies": ("key", "source_id"),
    "settled": ("key", "source_id"),
    "settings": ("name",),
    "replaced_source": ("prefix",),
    "bucket": (),
}
SCHEMA: Final = f"""
    CREATE TABLE IF NOT EXISTS bucket (identity TEXT);
    CREATE TABLE IF NOT EXISTS replaced_source (prefix TEXT PRIMARY KEY);
    CREATE TABLE IF NOT EXISTS settings (name TEXT PRIMARY KEY, source TEXT, target TEXT, refused TEXT);
    CREATE TABLE IF NOT EXISTS copies (
        key TEXT, source_id TEXT, source_etag TEXT, source_modified INT, target_id TEXT, target_etag TEXT,
        created INT, attributes TEXT, PRIMARY KEY (key, source_id)
    ) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS settled (
        key TEXT, source_id TEXT, source_etag TEXT, source_modified INT, PRIMARY KEY (key, source_id)
    ) WITHOUT ROWID;
    CREATE INDEX IF NOT EXISTS copies_by_time ON copies (key, created, source_id);
    CREATE INDEX IF NOT EXISTS copies_by_target ON copies (key, target_id);
    CREATE TEMP TABLE source ({_LISTING_COLUMNS}, created INT, target_id TEXT, derived_id TEXT, PRIMARY KEY (key, id));
    CREATE INDEX temp.source_by_time ON source (key, created, id);
    CREATE INDEX temp.source_by_derived_id ON source (key, derived_id);
    CREATE TEMP TABLE target ({_LISTING_COLUMNS}, PRIMARY KEY (key, id));
"""


@dataclass(frozen=True, slots=True)
class CopyRecord:
    """A version as it was at the source and at the target when an import last found them equal."""

    key: str
    source_id: str
    source_etag: str
    source_modified: datetime
    target_id: str
    target_etag: str
    created: datetime
    attributes: VersionAttributes

    def matches_source(self, version: ImportListingEntry) -> bool:
        return (self.source_etag, self.source_modified) == (version.etag, version.modified)

    def matches_target(self, version: ImportListingEntry) -> bool:
        return version.observed == ObservedVersion(self.created.replace(microsecond=0), self.target_etag)


@dataclass(frozen=True, slots=True)
class SettingRecord:
    """A bucket setting as an import last requested it and as the target then reported it."""

    source: str | None = None
    target: str | None = None
    refused: Sequence[str] = ()


class ImportJournal:
    """The import journal of one bucket. It is thread-safe."""

    def __init__(self, file: JournalFile, bucket: str) -> None:
        self._file = file
        self._bucket = bucket
        self._source_has_versions = True
        self._is_first_run = False
        """Whether neither the journal nor the target had a version. Most lookups for a key are then unnecessary."""

    @property
    def bucket_created(self) -> datetime | None:
        """The creation time of the target bucket that has received the import, or None before the first run."""
        rows = self._file.run("SELECT identity FROM bucket")
        return datetime.fromisoformat(rows[0][0]) if rows else None

    def bind(self, created: datetime) -> None:
        """Begin afresh with the target bucket that was created at this time."""
        with self._file.transaction():
            self.forget_content()
            self._file.run("DELETE FROM bucket")
            self._file.run("INSERT INTO bucket VALUES (?)", created.isoformat())
        self._file.send()

    def forget_content(self) -> None:
        for table in RECORDED_TABLES.keys() - {"bucket"}:
            self._file.run(f"DELETE FROM {table}")  # noqa: S608 - the names are constants

    def setting(self, name: str) -> SettingRecord:
        rows = self._file.run("SELECT source, target, refused FROM settings WHERE name = ?", name)
        return SettingRecord(rows[0][0], rows[0][1], json.loads(rows[0][2])) if rows else SettingRecord()

    def save_setting(self, name: str, record: SettingRecord) -> None:
        refused = json.dumps(list(record.refused))
        self._file.write("REPLACE INTO settings VALUES (?, ?, ?, ?)", name, record.source, record.target, refused)

    def record(self, key: str, source_id: str) -> CopyRecord | None:
        """Return the record that an earlier run has left."""
        rows = self._earlier("SELECT * FROM copies WHERE key = ? AND source_id = ?", key, source_id)
        return _record(rows[0]) if rows else None

    def record_of_target(self, version: ImportListingEntry) -> CopyRecord | None:
        # SQLite would prefer the primary key, and read all versions of the key for each of them.
        query = "SELECT * FROM copies INDEXED BY copies_by_target WHERE key = ? AND target_id = ?"
        rows = self._file.run(query, version.place.key, version.version_id)
        return _record(rows[0]) if rows else None

    def save(self, record: CopyRecord) -> None:
        self._file.write(
            "REPLACE INTO copies VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
            *(record.key, record.source_id, record.source_etag, _to_microseconds(record.source_modified)),
            *(record.target_id, record.target_etag, _to_microseconds(record.created), record.attributes.to_json()),
        )

    def forget(self, record: CopyRecord) -> None:
        self._file.write("DELETE FROM copies WHERE key = ? AND source_id = ?", record.key, record.source_id)

    def settle(self, key: str, source_id: str, etag: str, modified: datetime) -> None:
        """Remember that the target has had a version of which it has no copy that an import may change."""
        self._file.write("REPLACE INTO settled VALUES (?, ?, ?, ?)", key, source_id, etag, _to_microseconds(modified))

    def has_arrived(self, version: ImportListingEntry) -> bool:
        """Return whether the target has ever had this write of the source."""
        query = """
            SELECT source_etag, source_modified FROM copies WHERE key = ?1 AND source_id = ?2
            UNION ALL SELECT source_etag, source_modified FROM settled WHERE key = ?1 AND source_id = ?2
        """
        rows = self._earlier(query, version.place.key, version.version_id)
        return (version.etag, _to_microseconds(version.modified)) in rows

    def load(
        self, source: Iterable[SourceVersion], target: Iterable[ImportListingEntry], *, source_has_versions: bool
    ) -> None:
        """Store the listings of this run."""
        self._source_has_versions = source_has_versions
        rows = (
            (*_columns(each.listed), _to_microseconds(each.created), each.target_id, each.derived_id) for each in source
        )
        self._file.fill("REPLACE INTO source VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", rows)
        self._file.fill("REPLACE INTO target VALUES (?, ?, ?, ?, ?, ?, ?, ?)", map(_columns, target))
        self._is_first_run = not self._file.run(
            "SELECT 1 FROM copies UNION ALL SELECT 1 FROM settled UNION ALL SELECT 1 FROM target LIMIT 1"
        )

    def source_bytes(self) -> int:
        return int(self._file.run("SELECT total(size) FROM source")[0][0])

    def source_keys(self, *, with_empty_version: bool) -> Iterator[str]:
        query = """
            SELECT key FROM source WHERE key > ? GROUP BY key HAVING max(size = 0 AND NOT is_marker) = ?
            ORDER BY key LIMIT ?
        """
        after = ""
        while rows := self._file.run(query, after, with_empty_version, PAGE_SIZE):
            yield from (key for (key,) in rows)
            after = rows[-1][0]

    def latest_source(self, key: str) -> SourceVersion:
        [row] = self._file.run("SELECT * FROM source WHERE key = ? ORDER BY is_latest DESC, created DESC LIMIT 1", key)
        return self._source_version(row)

    def source_versions(self, key: str) -> Iterator[SourceVersion]:
        """Yield the versions of a key, oldest first."""
        query = "SELECT * FROM source WHERE key = ? AND (created, id) > (?, ?) ORDER BY created, id LIMIT ?"
        after = (-(2**63), "")
        while rows := self._file.run(query, key, *after, PAGE_SIZE):
            yield from map(self._source_version, rows)
            if len(rows) < PAGE_SIZE:
                return
            after = (rows[-1][8], rows[-1][1])

    def source_of_target(self, version: ImportListingEntry) -> SourceVersion | None:
        """Return the source version whose copy would get the ID of the given target version, or None."""
        query = """
            SELECT * FROM source WHERE key = ?1 AND id = ?2
            UNION ALL SELECT * FROM source WHERE key = ?1 AND derived_id = ?2
        """
        rows = self._file.run(query, version.place.key, version.version_id)
        return self._source_version(rows[0]) if rows else None

    def newest_time(self, key: str, excluded_id: str) -> datetime | None:
        """Return the latest creation time among the key's source versions and recorded copies, except `excluded_id`."""
        query = """
            SELECT max(created) FROM (
                SELECT created FROM source WHERE key = ?1 AND id <> ?2
                UNION ALL SELECT created FROM copies WHERE key = ?1 AND source_id <> ?2
            )
        """
        [(created,)] = self._file.run(query, key, excluded_id)
        return None if created is None else _from_microseconds(created)

    def target(self, key: str, version_id: str) -> ImportListingEntry | None:
        rows = self._earlier("SELECT * FROM target WHERE key = ? AND id = ?", key, version_id)
        return self._version(rows[0]) if rows else None

    def current_target(self, key: str) -> ImportListingEntry | None:
        rows = self._earlier("SELECT * FROM target WHERE key = ? AND is_latest ORDER BY modified DESC LIMIT 1", key)
        return self._version(rows[0]) if rows else None

    def check_source_replaced(self, prefix: str) -> bool:
        """Return whether this or an earlier run found that the source has lost all imported versions under its prefix.

        This indicates a wiped or recreated source. The bucket's creation date is unreliable, because AWS changes it.
        The result is stored, because the next run would find the versions that this run copies.
        """
        query = """
            SELECT max(EXISTS (
                SELECT 1 FROM source s WHERE s.key = c.key AND s.id = c.source_id AND s.modified = c.source_modified
            )) FROM copies c WHERE key >= ?1 AND key < ?1 || char(1114111)
        """
        if self._file.run(query, prefix) == [(0,)]:
            self._file.run("REPLACE INTO replaced_source VALUES (?)", prefix)
        found = self._file.run("SELECT prefix FROM replaced_source")
        return any(each.startswith(prefix) or prefix.startswith(each) for (each,) in found)

    def clear_source_replaced(self, prefix: str) -> None:
        """Clear the results of `check_source_replaced` under `prefix` once no deletions are pending there."""
        if next(self.keys_with_deletions(prefix), None) is None:
            self._file.run("DELETE FROM replaced_source WHERE prefix >= ?1 AND prefix < ?1 || char(1114111)", prefix)

    def keys_with_deletions(self, prefix: str) -> Iterator[str]:
        """Yield the keys below `prefix` that had a version which the source no longer lists."""
        query = """
            SELECT DISTINCT key FROM copies c WHERE key > ? AND key >= ?
                AND NOT EXISTS (SELECT 1 FROM source s WHERE s.key = c.key AND s.id = c.source_id)
            ORDER BY key LIMIT ?
        """
        after = ""
        while rows := self._file.run(query, after, "" if after else prefix, PAGE_SIZE):
            for (after,) in rows:
                if not after.startswith(prefix):
                    return
                yield after

    def deletions(self, key: str) -> Iterator[CopyRecord]:
        """Yield the records of a key whose versions the source no longer lists, oldest first."""
        query = """
            SELECT * FROM copies c WHERE key = ? AND (created, source_id) > (?, ?)
                AND NOT EXISTS (SELECT 1 FROM source s WHERE s.key = c.key AND s.id = c.source_id)
            ORDER BY created, source_id LIMIT ?
        """
        after = (-(2**63), "")
        while rows := self._file.run(query, key, *after, PAGE_SIZE):
            yield from map(_record, rows)
            after = (rows[-1][6], rows[-1][1])

    def target_only(self) -> Iterator[ImportListingEntry]:
        """Yield the versions at the target that correspond to nothing at the source or in the journal."""
        query = """
            SELECT * FROM target t WHERE (key, id) > (?, ?)
                AND NOT EXISTS (SELECT 1 FROM copies c WHERE c.key = t.key AND c.target_id = t.id)
                AND NOT EXISTS (SELECT 1 FROM source s WHERE s.key = t.key AND s.id = t.id)
                AND NOT EXISTS (SELECT 1 FROM source s WHERE s.key = t.key AND s.derived_id = t.id)
            ORDER BY key, id LIMIT ?
        """
        after = ("", "")
        while rows := self._file.run(query, *after, PAGE_SIZE):
            yield from map(self._version, rows)
            after = rows[-1][:2]

    def remove_target(self, version: ImportListingEntry) -> None:
        self._file.run("DELETE FROM target WHERE key = ? AND id = ?", version.place.key, version.version_id)

    def _earlier(self, query: str, *parameters: object) -> list[Any]:
        return [] if self._is_first_run else self._file.run(query, *parameters)

    def _version(self, row: Sequence[Any], *, needs_id: bool = True) -> ImportListingEntry:
        key, version_id, size, etag, modified, is_marker, is_latest, owner = row[:8]
        place = ObjectPath(self._bucket, key)
        return ImportListingEntry(
            place,
            version_id,
            size,
            etag,
            _from_microseconds(modified),
            bool(is_marker),
            bool(is_latest),
            owner,
            needs_id,
        )

    def _source_version(self, row: Sequence[Any]) -> SourceVersion:
        return SourceVersion(
            self._version(row, needs_id=self._source_has_versions), _from_microseconds(row[8]), row[9], row[10]
        )


def _columns(version: ImportListingEntry) -> tuple[object, ...]:
    identity = (version.place.key, version.version_id, version.size, version.etag, _to_microseconds(version.modified))
    return (*identity, version.is_marker, version.is_latest, version.owner)


def _record(row: Sequence[Any]) -> CopyRecord:
    key, source_id, source_etag, modified, target_id, target_etag, created, attributes = row
    source = (source_id, source_etag, _from_microseconds(modified))
    return CopyRecord(
        key, *source, target_id, target_etag, _from_microseconds(created), VersionAttributes.from_json(attributes)
    )


def _to_microseconds(time: datetime) -> int:
    return (time - _EPOCH) // TICK


def _from_microseconds(microseconds: int) -> datetime:
    return _EPOCH + microseconds * TICK
