"""Gives a row to a blob whose content has come from a backup or another region, before any version refers to it.

The orphan sweep removes old files that have no row, so each blob gets one as soon as it is written. Until its versions
are inserted, a row of `retired_blobs` holds its reference. That row expires, so a killed process leaks nothing.

The blob keeps its ID, to which its encryption is bound. Its shards get a new one, because earlier shards of the same
blob may be in the process of being deleted.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from dataplane.contracts.storage import BlobRecord
from dataplane.metadata.database.arrays import Int8Array
from dataplane.metadata.database.pool import Connection
from dataplane.metadata.database.tables import BLOB, RETIRED_BLOBS, TASK, statement
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.versions.blob_refs import blob_parameters, new_blobs, release_ctes

_HOLD_DAYS: Final = 7

# As after a re-encoding, a row with the ID of the new shards tracks the previous ones, which may have to outlast a
# snapshot or the recovery window. The same key conflicts with the row of a sweep that is removing the new shards.
SET_ASIDE = statement(
    f"""
    WITH previous AS (
        UPDATE {BLOB}
        SET id = %(shards_id)s::uuid, coded_as = coalesce(coded_as, id), tier_copy_id = NULL, tier_id = NULL
        WHERE id = %(id)s::uuid AND refs = 0 RETURNING id
    )
    , task AS (
        UPDATE {TASK} SET key = %(shards_id)s::uuid::text, changed = changed + 1,
            payload = payload || jsonb_build_object('blob_id', %(shards_id)s::uuid::text)
        WHERE kind = '{TaskKind.DELETE_OBJECT}' AND key = %(id)s::uuid::text AND NOT dead
            AND EXISTS (SELECT FROM previous)
    )
    SELECT FROM previous
    """
)
FENCE = statement(
    f"""
    WITH fence AS (
        INSERT INTO {BLOB} (id, size, segment_bytes, refs, k, m, stores, coded_as)
        VALUES (%(shards_id)s::uuid, 0, 1, 0, 1, 0, '{{}}', gen_random_uuid()) RETURNING id
    )
    INSERT INTO {TASK} (kind, payload, key)
    SELECT '{TaskKind.DELETE_OBJECT}', jsonb_build_object('blob_id', id), id::text FROM fence
    """
)
"""The statement that inserts that row for a blob without previous shards. It must not name the new files."""
INSERT = statement(new_blobs())
NAME_SHARDS = statement(f"UPDATE {BLOB} SET coded_as = %(shards_id)s::uuid WHERE id = %(id)s::uuid")
HOLD = statement(
    f"""
    INSERT INTO {RETIRED_BLOBS} (blob_ids, size, first_created, retired)
    VALUES (ARRAY[%(id)s::uuid], greatest(%(size)s::bigint, 1), now(), now() + interval '{_HOLD_DAYS} days')
    RETURNING id
    """
)
RELEASE = statement(
    f"""
    WITH gone AS (DELETE FROM {RETIRED_BLOBS} WHERE id = ANY (%(hold_ids)s::bigint[]) RETURNING blob_ids)
    , held AS (SELECT unnest(blob_ids) AS blob_id FROM gone)
    {release_ctes("held")}
    SELECT FROM gone
    """
)
SHORTEN = statement(
    f"""
    UPDATE {RETIRED_BLOBS} SET retired = now() + make_interval(secs => %(seconds)s::float8)
    WHERE id = ANY (%(hold_ids)s::bigint[])
    """
)


async def add_held_blob(connection: Connection, blob: BlobRecord) -> int:
    """Insert the row of a written blob in a transaction, and return the ID of its hold.

    A unique key is violated if the region has the blob already, or if its new shards are being removed.
    """
    parameters = {"id": blob.id, "shards_id": blob.shards_id, "size": blob.size}
    if not (await connection.execute(SET_ASIDE, parameters)).rowcount:
        await connection.execute(FENCE, parameters)
    await connection.execute(INSERT, blob_parameters([blob]))
    await connection.execute(NAME_SHARDS, parameters)
    [(hold_id,)] = await (await connection.execute(HOLD, parameters)).fetchall()
    return int(hold_id)


async def end_holds(connection: Connection, hold_ids: Collection[int], *, after_seconds: float = 0.0) -> None:
    parameters = {"hold_ids": Int8Array(list(hold_ids)), "seconds": after_seconds}
    await connection.execute(SHORTEN if after_seconds else RELEASE, parameters)
