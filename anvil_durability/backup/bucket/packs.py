"""Gives the packed objects of a restored bucket new packs.

Each pack is copied from the backup under a new ID. The cluster's own may be damaged, compacted or in another bucket.
"""

# ruff: noqa: S608 - names of tables are ours

from __future__ import annotations

from collections.abc import Sequence
from typing import Final
from uuid import UUID

from anvil_durability.backup.bucket.blob_rows import BLOBS
from anvil_durability.backup.bucket.objects import PACK_COPIES, VERSIONS, BucketRestoreReport, exclude_versions
from anvil_durability.backup.content.damaged_packs import PackImage
from anvil_durability.backup.rows.snapshot import Connection
from anvil_durability.backup.targets.base import FileSource
from dataplane.contracts.storage import BlobRecord
from dataplane.metadata.database.tables import PACK, columns
from dataplane.metadata.models import BlobRow
from dataplane.metadata.packs.entries import ENTRY_COLUMNS, read_entry
from dataplane.metadata.records.rows import BLOB_FIELDS, STANDARD, read_blob

_MISSING: Final = f"""
    SELECT used.storage_class, {columns(BlobRow, *BLOB_FIELDS, prefix="b.")}
    FROM (
        SELECT pack_id, min(coalesce(storage_class, '{STANDARD}')) AS storage_class FROM {VERSIONS}
        WHERE key = ANY (%s) GROUP BY pack_id
    ) used JOIN {BLOBS} b ON b.id = used.pack_id
    WHERE NOT EXISTS (SELECT FROM {PACK_COPIES} c JOIN {PACK} p USING (id) WHERE c.saved_id = b.id)
    """
_RECORD: Final = f"INSERT INTO {PACK_COPIES} VALUES (%s, %s) ON CONFLICT (saved_id) DO UPDATE SET id = excluded.id"


def missing_packs(connection: Connection, keys: Sequence[str]) -> list[tuple[BlobRecord, str]]:
    """Return the packs of `keys` that have no copy in the cluster, each with its storage class."""
    missing = [(read_blob(row), storage_class) for storage_class, *row in connection.execute(_MISSING, [list(keys)])]
    connection.rollback()  # Do not leave a transaction open while content is written.
    return missing


def intact_bodies(
    connection: Connection, source: FileSource, pack_id: UUID, damage: str, report: BucketRestoreReport
) -> bytes:
    """Return the content of a damaged pack with its intact bodies, and exclude the versions of the others."""
    rows = connection.execute(f"SELECT {ENTRY_COLUMNS} FROM {VERSIONS} WHERE pack_id = %s", [pack_id]).fetchall()
    connection.rollback()
    image = PackImage(map(read_entry, rows))
    image.fill_from_backup(source, pack_id)
    condition = "pack_id = %(pack_id)s AND pack_offset = ANY (%(offsets)s)"
    exclude_versions(connection, condition, {"pack_id": pack_id, "offsets": list(image.missing)}, damage, report)
    return bytes(image.content) if image.found else b""


def record_copy(connection: Connection, saved_id: UUID, copy_id: UUID) -> None:
    connection.execute(_RECORD, [saved_id, copy_id])
    connection.commit()
