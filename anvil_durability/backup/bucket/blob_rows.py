"""Gives the blobs of a bucket restore their rows, before any version refers to them.

A batch of keys can take hours to write, and the orphan sweep removes old files that have no row. Each blob therefore
gets its row as soon as it is written. Until its versions are inserted, a row of `retired_blobs` holds its reference.
That row expires, so a killed restore leaks nothing.
"""

# ruff: noqa: S608 - names of tables are ours

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from psycopg import sql
from psycopg.errors import UniqueViolation

from anvil_durability.backup.rows.snapshot import Connection
from anvil_durability.backup.rows.tables import BLOBS_WITHOUT_ROW, columns_of
from dataplane.contracts.storage import BlobRecord
from dataplane.metadata.database.tables import BLOB, RETIRED_BLOBS, TASK, columns
from dataplane.metadata.models import BlobRow
from dataplane.metadata.records.rows import BLOB_FIELDS, read_blob
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.versions.blob_refs import release_ctes

BLOBS: Final = "backup_blob"
_HOLD_DAYS: Final = 7

# As after a re-encoding, a row with the ID of the new shards tracks the previous ones, which may have to outlast a
# snapshot or the recovery window. The same key conflicts with the row of a sweep that is removing the new shards.
_SET_ASIDE: Final = f"""
    WITH previous AS (
        UPDATE {BLOB} SET id = %(shards_id)s, coded_as = coalesce(coded_as, id), tier_copy_id = NULL, tier_id = NULL
        WHERE id = %(id)s AND refs = 0 RETURNING id
    )
    , task AS (
        UPDATE {TASK} SET key = %(shards_id)s::text, changed = changed + 1,
            payload = payload || jsonb_build_object('blob_id', %(shards_id)s::text)
        WHERE kind = '{TaskKind.DELETE_OBJECT}' AND key = %(id)s::text AND NOT dead AND EXISTS (SELECT FROM previous)
    )
    SELECT FROM previous
    """
_FENCE: Final = f"""
    WITH fence AS (
        INSERT INTO {BLOB} (id, size, segment_bytes, refs, k, m, stores, coded_as)
        VALUES (%(shards_id)s, 0, 1, 0, 1, 0, '{{}}', gen_random_uuid()) RETURNING id
    )
    INSERT INTO {TASK} (kind, payload, key)
    SELECT '{TaskKind.DELETE_OBJECT}', jsonb_build_object('blob_id', id), id::text FROM fence
    """
"""The statement that inserts that row for a blob without previous shards. It must not name the new files."""
_HOLD: Final = f"""
    INSERT INTO {RETIRED_BLOBS} (blob_ids, size, first_created, retired)
    VALUES (ARRAY[%(id)s::uuid], greatest(%(size)s::bigint, 1), now(), now() + interval '{_HOLD_DAYS} days')
    RETURNING id
    """
_RELEASE: Final = f"""
    WITH gone AS (DELETE FROM {RETIRED_BLOBS} WHERE id = ANY (%s) RETURNING blob_ids)
    , held AS (SELECT unnest(blob_ids) AS blob_id FROM gone)
    {release_ctes("held")}
    SELECT FROM gone
    """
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
        if not connection.execute(_SET_ASIDE, parameters).rowcount:
            connection.execute(_FENCE, parameters)
        is_new = _insert(connection, blob, 1)
    except UniqueViolation:
        is_new = False
    if not is_new:
        connection.rollback()
        return None
    [(hold_id,)] = connection.execute(_HOLD, parameters).fetchall()
    connection.commit()
    return int(hold_id)


def release_holds(connection: Connection, hold_ids: Collection[int]) -> None:
    """Release the references of holds, in the caller's transaction."""
    connection.execute(_RELEASE, [list(hold_ids)])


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
