"""Loads versions for a new pack, and points their rows at it.

A row is changed only if it is still as it was loaded, so a concurrent write wins and no lease is needed for safety.
Clients cannot observe the change, and it has no journal entry.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from uuid import UUID

from dataplane.contracts.objects import ObjectVersion
from dataplane.contracts.packs import PACK_WEIGHT_SQL
from dataplane.contracts.storage import BlobRecord, Encryption
from dataplane.metadata.database.arrays import ByteaArray, Int8Array, TextArray, TimeArray, UuidArray
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import BLOB, OBJECT_VERSION, PACK, RETIRED_BLOBS, statement
from dataplane.metadata.listings.inventory import BLOB_OF_VERSION, VERSION_COLUMNS
from dataplane.metadata.records.rows import read_version
from dataplane.metadata.versions.blob_refs import blob_parameters, new_blobs, share_blobs

MOVE_ROWS = 256
"""The versions per transaction. A client that writes one of them waits until it ends."""


def add_live_bytes(move: str) -> str:
    """Extend an UPDATE that moves versions into the pack `pack_id`, so that the pack counts them."""
    return f"""
        WITH moved AS ({move} RETURNING {PACK_WEIGHT_SQL} AS size)
        UPDATE {PACK}
        SET live_bytes = live_bytes + (SELECT coalesce(sum(size), 0) FROM moved), idle_since = clock_timestamp()
        WHERE id = %(pack_id)s::uuid
        """


LOAD_VERSIONS = statement(
    f"""
    SELECT v.change, coalesce((SELECT refs > 1 FROM {BLOB} WHERE id = v.blob_id), false), v.bucket_id, {VERSION_COLUMNS}
    FROM {OBJECT_VERSION} v {BLOB_OF_VERSION} WHERE v.id = ANY (%(row_ids)s::bigint[])
    """
)

ADD_PACK = statement(
    f"""
    WITH new_blob AS ({new_blobs()})
    INSERT INTO {PACK} (id, bucket_id, storage_class, size)
    VALUES (%(pack_id)s::uuid, %(bucket_id)s::bigint, %(storage_class)s::text, %(size)s::bigint)
    """
)

LOCK_PACK = statement(f"SELECT FROM {PACK} WHERE id = %(pack_id)s::uuid FOR UPDATE")

# Waiting for a locked row could deadlock with a client. A later pack takes it.
LOCK_UNCHANGED = statement(
    f"""
    SELECT i.id FROM unnest(
        %(row_ids)s::bigint[], %(changes)s::bigint[], %(created)s::timestamptz[], %(sources)s::uuid[]
    ) AS i (id, change, created, source)
    JOIN LATERAL (
        SELECT FROM {OBJECT_VERSION} v
        WHERE v.id = i.id AND v.change = i.change AND v.created = i.created
            AND coalesce(v.blob_id, v.pack_id) IS NOT DISTINCT FROM i.source
        LIMIT 1 FOR UPDATE SKIP LOCKED
    ) v ON true
    """
)

# The row keeps its wrapped key, which may have been rewrapped meanwhile, unless the body was in a blob of its own.
POINT_AT_PACK = statement(
    add_live_bytes(
        f"""
        UPDATE {OBJECT_VERSION} v SET
            (pack_offset, pack_checksum, encryption_key_id, wrapped_key) = (
                SELECT (%(offsets)s::bigint[])[i], (%(checksums)s::bigint[])[i],
                    CASE WHEN v.blob_id IS NULL THEN v.encryption_key_id ELSE (%(key_ids)s::text[])[i] END,
                    CASE WHEN v.blob_id IS NULL THEN v.wrapped_key ELSE (%(wrapped_keys)s::bytea[])[i] END
                FROM array_position(%(row_ids)s::bigint[], v.id) AS i
            ),
            original_blob_id = CASE WHEN v.seal IS NOT NULL THEN coalesce(v.blob_id, v.original_blob_id) END,
            pack_id = %(pack_id)s::uuid, body = NULL, blob_id = NULL, released_size = NULL, released_blob_id = NULL
        WHERE v.id = ANY (%(row_ids)s::bigint[])
        """
    )
)

RETIRE_BLOBS = statement(
    f"""
    INSERT INTO {RETIRED_BLOBS} (blob_ids, size, first_created)
    SELECT %(blob_ids)s::uuid[], %(size)s::bigint, min(created) FROM {BLOB} WHERE id = ANY (%(blob_ids)s::uuid[])
    """
)


@dataclass(frozen=True, slots=True)
class LoadedVersion:
    version: ObjectVersion
    change: int
    shares_blob: bool

    @property
    def source_id(self) -> UUID | None:
        """The blob or pack that holds the body now, or None if the row does."""
        source = self.version.packed.pack if self.version.packed else self.version.blob
        return source.id if source else None


@dataclass(frozen=True, slots=True)
class PackEntry:
    loaded: LoadedVersion
    offset: int
    checksum: int
    encryption: Encryption | None


class PackMoves:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def load(self, row_ids: Sequence[int]) -> list[LoadedVersion]:
        rows = await self._pool.read(LOAD_VERSIONS, {"row_ids": Int8Array(row_ids)})
        return [
            LoadedVersion(read_version(bucket_id, key, row), change, shares_blob)
            for change, shares_blob, bucket_id, key, *row in rows
        ]

    async def add_pack(self, blob: BlobRecord, bucket_id: int, storage_class: str, size: int) -> None:
        """Record a durable pack that no version uses yet. `size` is the total of its objects."""
        parameters = {"pack_id": blob.id, "bucket_id": bucket_id, "storage_class": storage_class, "size": size}
        await self._pool.execute(ADD_PACK, parameters | blob_parameters([blob]))

    async def move(self, pack_id: UUID, entries: Sequence[PackEntry]) -> int:
        """Point the unchanged versions at their entries in one transaction, and return their number."""

        async def work(connection: Connection) -> int:
            if not (await connection.execute(LOCK_PACK, {"pack_id": pack_id})).rowcount:
                return 0  # This process paused for so long that the unused pack was released.
            unchanged = await _lock_unchanged(connection, [entry.loaded for entry in entries])
            moved = [entry for entry in entries if entry.loaded.version.row_id in unchanged]
            if moved:
                await _point_at_pack(connection, pack_id, moved)
                await _retire_sources(connection, [entry.loaded.version for entry in moved if entry.loaded.source_id])
            return len(moved)

        return await self._pool.transaction(work, what="a pack")


async def _lock_unchanged(connection: Connection, loaded: Sequence[LoadedVersion]) -> set[int]:
    parameters = {
        "row_ids": Int8Array([each.version.row_id for each in loaded]),
        "changes": Int8Array([each.change for each in loaded]),
        "created": TimeArray([each.version.last_modified for each in loaded]),
        "sources": UuidArray([each.source_id for each in loaded]),
    }
    return {row_id for (row_id,) in await (await connection.execute(LOCK_UNCHANGED, parameters)).fetchall()}


async def _point_at_pack(connection: Connection, pack_id: UUID, entries: Sequence[PackEntry]) -> None:
    keys = [entry.encryption for entry in entries]
    parameters = {
        "pack_id": pack_id,
        "row_ids": Int8Array([entry.loaded.version.row_id for entry in entries]),
        "offsets": Int8Array([entry.offset for entry in entries]),
        "checksums": Int8Array([entry.checksum for entry in entries]),
        "key_ids": TextArray([key.key_id if key else None for key in keys]),
        "wrapped_keys": ByteaArray([key.wrapped_key if key else None for key in keys]),
    }
    await connection.execute(POINT_AT_PACK, parameters)


async def _retire_sources(connection: Connection, versions: Sequence[ObjectVersion]) -> None:
    """Keep the previous locations. A version hands over its reference to a blob, whereas a pack needs a new one."""
    if packs := sorted({version.packed.pack.id for version in versions if version.packed}):
        await share_blobs(connection, packs)
    if blob_ids := packs + [version.blob.id for version in versions if version.blob]:
        size = sum(version.stored_size for version in versions)
        await connection.execute(RETIRE_BLOBS, {"blob_ids": UuidArray(blob_ids), "size": size})
