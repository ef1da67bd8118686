"""Gives the blobs of a bucket restore their rows, before any version refers to them. See `held_blobs`."""

# ruff: noqa: S608 - names of tables are ours

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from psycopg import sql
from psycopg.errors import UniqueViolation

from anvil_durability.backup.rows.snapshot import Connection
from anvil_durability.backup.rows.tables import BLOBS_WITHOUT_ROW, columns_of
from dataplane.contracts.storage import BlobRecord
from dataplane.metadata.database.tables import BLOB, columns
from dataplane.metadata.models import BlobRow
from dataplane.metadata.records.rows import BLOB_FIELDS, read_blob
from dataplane.metadata.versions import held_blobs

BLOBS: Final = "backup_blob"

_WITHOUT_ROW: Final = f"""
    SELECT used.refs, {columns(BlobRow, *BLOB_FIELDS, prefix="b.")}
    FROM ({BLOBS_WITHOUT_ROW}) used JOIN {BLOBS} b ON b.id = used.blob_id
    """


def add_held_blob(connection: Connection, blob: BlobRecord) -> int | None:
    """Insert the row of a written blob, and return the ID of its hold.

    Return None if another process has restored the blob meanwhile, or if its new shards are being removed.
    """
    parameters = {"id": blob.id, "shards_id": blob.shards_id, "size": blob.size}
    try:
        if not connection.execute(held_blobs.SET_ASIDE, parameters).rowcount:
            connection.execute(held_blobs.FENCE, parameters)
        is_new = _insert(connection, blob, 1)
    except UniqueViolation:
        is_new = False
    if not is_new:
        connection.rollback()
        return None
    [(hold_id,)] = connection.execute(held_blobs.HOLD, parameters).fetchall()
    connection.commit()
    return int(hold_id)


def release_holds(connection: Connection, hold_ids: Collection[int]) -> None:
    """Release the references of holds, in the caller's transaction."""
    connection.execute(held_blobs.RELEASE, {"hold_ids": list(hold_ids)})


def blobs_without_row(connection: Connection) -> list[tuple[BlobRecord, int]]:
    """Return the blobs of the backup that the cluster refers to but has no row for, with their reference counts."""
    found = [(read_blob(row), refs) for refs, *row in connection.execute(_WITHOUT_ROW)]
    connection.rollback()
    return found


def add_lost_blob(connection: Connection, blob: BlobRecord, refs: int) -> None:
    """Insert the row of a blob that is referenced already.

    Such a blob cannot gain a reference. If it has lost one since they were counted, it only outlives its objects.
    """
    _insert(connection, blob, refs)
    connection.commit()


def _insert(connection: Connection, blob: BlobRecord, refs: int) -> bool:
    """Copy the backup's row with the placement of `blob`. Return False if the cluster has a row with this ID."""
    changed = {
        "refs": refs,
        "k": blob.profile.k,
        "m": blob.profile.m,
        "stores": list(blob.stores),
        "coded_as": blob.coded_as,
        "tier_copy_id": None,
        "tier_id": None,
    }
    kept = [name for name in columns_of(connection, BLOB) if name not in changed]
    query = sql.SQL(
        "INSERT INTO {blob} ({names}) SELECT {kept}, {new} FROM {source} WHERE id = %(id)s ON CONFLICT (id) DO NOTHING"
    ).format(
        blob=sql.Identifier(BLOB),
        source=sql.Identifier(BLOBS),
        names=sql.SQL(", ").join(map(sql.Identifier, [*kept, *changed])),
        kept=sql.SQL(", ").join(map(sql.Identifier, kept)),
        new=sql.SQL(", ").join(map(sql.Placeholder, changed)),
    )
    return connection.execute(query, {**changed, "id": blob.id}).rowcount > 0
