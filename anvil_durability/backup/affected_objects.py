"""Finds the objects whose content a backup lacks, using the backup's own tables."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator
from itertools import groupby, islice
from typing import Final
from uuid import UUID

from anvil_durability.backup.content.damaged_packs import SavedPack
from anvil_durability.backup.manifest import Manifest
from anvil_durability.backup.rows.saved_tables import Row, SavedTables
from anvil_durability.backup.targets.base import BackupFailed, FileSource
from anvil_durability.backup.targets.external_sort import sort_names
from anvil_durability.options import DurabilityOptions
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.database.tables import OBJECT_VERSION, UPLOAD, UPLOAD_PART, VERSION_PART
from dataplane.metadata.packs.entries import entry_length

MAX_NAMED: Final = 10_000
_IDENTITY: Final = ("bucket_id", "key", "version_id", "etag", "size")


def describe_affected_objects(
    options: DurabilityOptions, source: FileSource, manifest: Manifest, blob_ids: Collection[str]
) -> list[str]:
    """Return a message for each version and incomplete upload that is lost without the blobs."""
    if not blob_ids:
        return []
    names = _names(source, SavedTables(source, manifest, Envelope(KeyRing(*options.secret_keys))), set(blob_ids))
    try:
        messages = sorted(f"The backup lacks the content of {name}." for name in islice(names, MAX_NAMED))
        if remaining := sum(1 for _ in names):
            messages.append(f"It also lacks the content of {remaining:,} more versions or uploads.")
    except BackupFailed as error:
        return [f"The affected objects cannot be named: {error}"]
    return messages


def saved_versions(source: FileSource, tables: SavedTables, lacking: Collection[str]) -> Iterator[tuple[Row, bool]]:
    """Yield the identifying columns of each version, and whether the backup has its content.

    `lacking` has the blobs without an intact file. A body in such a pack can still be intact by itself.
    """
    with_parts = {row["version_row_id"] for row in tables.rows(VERSION_PART) if row["blob_id"] in lacking}
    has_damaged_packs = False
    for row in tables.rows(OBJECT_VERSION):
        if row.get("pack_id") in lacking:
            has_damaged_packs = True
        else:
            yield row, row["id"] not in with_parts and row["blob_id"] not in lacking
    if not has_damaged_packs:
        return
    packed = (_describe_packed(row) for row in tables.rows(OBJECT_VERSION) if row.get("pack_id") in lacking)
    for pack_id, entries in groupby(map(json.loads, sort_names(packed)), key=lambda entry: entry[0]):
        saved = SavedPack(source, UUID(pack_id))
        for _, place, identity in entries:
            yield dict(zip(_IDENTITY, identity, strict=True)), saved.body(*place) is not None


def _describe_packed(row: Row) -> str:
    """Return a line that sorts by pack, so that each pack is read once."""
    stored_size = int(row.get("compressed_size") or row["size"] or 0)
    length = entry_length(stored_size, is_encrypted=row["encryption_key_id"] is not None)
    place = (int(row["pack_offset"] or 0), length, int(row["pack_checksum"] or 0))
    return json.dumps([row["pack_id"], place, [row[name] for name in _IDENTITY]])


def _names(source: FileSource, tables: SavedTables, blob_ids: set[str]) -> Iterator[str]:
    buckets = {row["id"]: row["name"] for row in tables.rows("control_bucket")}

    def describe(row: Row, label: str, id_column: str) -> str:
        name = f"{row['key']!r} in {buckets.get(row['bucket_id'], 'a deleted bucket')}"
        return f"{name} ({label} {row[id_column]})" if row[id_column] else name

    for row, is_intact in saved_versions(source, tables, blob_ids):
        if not is_intact:
            yield describe(row, "version", "version_id")
    with_parts = {row["upload_row_id"] for row in tables.rows(UPLOAD_PART) if row["blob_id"] in blob_ids}
    yield from (
        describe(row, "incomplete upload", "upload_id") for row in tables.rows(UPLOAD) if row["id"] in with_parts
    )
