"""Names the objects whose content a backup lacks, using the backup's own tables."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from itertools import islice
from typing import Final

from anvil_durability.backup.manifest import Manifest
from anvil_durability.backup.rows.saved_tables import SavedTables
from anvil_durability.backup.targets.base import BackupFailed, FileSource
from anvil_durability.options import DurabilityOptions
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.database.tables import OBJECT_VERSION, UPLOAD, UPLOAD_PART, VERSION_PART

MAX_NAMED: Final = 10_000


def describe_affected_objects(
    options: DurabilityOptions, source: FileSource, manifest: Manifest, blob_ids: Collection[str]
) -> list[str]:
    """Return a message for each version and incomplete upload that needs one of the blobs."""
    if not blob_ids:
        return []
    names = _names(SavedTables(source, manifest, Envelope(KeyRing(*options.secret_keys))), set(blob_ids))
    try:
        messages = sorted(f"The backup lacks the content of {name}." for name in islice(names, MAX_NAMED))
        if remaining := sum(1 for _ in names):
            messages.append(f"It also lacks the content of {remaining:,} more versions or uploads.")
    except BackupFailed as error:
        return [f"The affected objects cannot be named: {error}"]
    return messages


def _names(tables: SavedTables, blob_ids: set[str]) -> Iterator[str]:
    buckets = {row["id"]: row["name"] for row in tables.rows("control_bucket")}
    for table, parts, parent, id_column, label in (
        (OBJECT_VERSION, VERSION_PART, "version_row_id", "version_id", "version"),
        (UPLOAD, UPLOAD_PART, "upload_row_id", "upload_id", "incomplete upload"),
    ):
        with_parts = {row[parent] for row in tables.rows(parts) if row["blob_id"] in blob_ids}
        for row in tables.rows(table):
            if row["id"] in with_parts or (row.get("blob_id") or row.get("pack_id")) in blob_ids:
                name = f"{row['key']!r} in {buckets.get(row['bucket_id'], 'a deleted bucket')}"
                yield f"{name} ({label} {row[id_column]})" if row[id_column] else name
