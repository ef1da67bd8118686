"""Lists the bodies in a pack, and points their versions at a copy of it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from dataplane.contracts.storage import Encryption
from dataplane.erasure.stripes import SEAL_BYTES
from dataplane.metadata.database.arrays import Int8Array
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import OBJECT_VERSION, PACK, statement
from dataplane.metadata.packs.moves import LOCK_PACK, MOVE_ROWS, add_live_bytes

FIND_PACK = statement(f"SELECT bucket_id, storage_class, size FROM {PACK} WHERE id = %(pack_id)s::uuid")

ENTRY_COLUMNS = """
    pack_offset, coalesce(compressed_size, size), pack_checksum, encryption_key_id, wrapped_key, key, version_id,
    etag, size
    """
ENTRIES = statement(
    f"SELECT {ENTRY_COLUMNS} FROM {OBJECT_VERSION} WHERE pack_id = %(pack_id)s::uuid ORDER BY pack_offset"
)

POINT_AT_COPY = statement(
    add_live_bytes(
        f"""
        UPDATE {OBJECT_VERSION} SET pack_id = %(pack_id)s::uuid
        WHERE pack_id = %(original_id)s::uuid AND pack_offset = ANY (%(offsets)s::bigint[])
        """
    )
)

HOLD_FOR_SNAPSHOTS = statement("SELECT hold_for_snapshots(ARRAY[%(original_id)s::uuid])")


@dataclass(frozen=True, slots=True)
class PackedEntry:
    """The place of a body in its pack, and the version that it belongs to."""

    offset: int
    length: int
    checksum: int
    encryption: Encryption | None
    key: str
    version_id: str
    etag: str
    size: int


@dataclass(frozen=True, slots=True)
class PackListing:
    bucket_id: int
    storage_class: str
    size: int
    """See `PackRow.size`."""
    entries: list[PackedEntry]


def entry_length(stored_size: int, *, is_encrypted: bool) -> int:
    return stored_size + (SEAL_BYTES if is_encrypted else 0)


def read_entry(row: Sequence[Any]) -> PackedEntry:
    """Build an entry from a row of ENTRY_COLUMNS."""
    offset, stored_size, checksum, key_id, wrapped_key, *version = row
    encryption = None if key_id is None else Encryption(key_id, wrapped_key)
    return PackedEntry(
        offset, entry_length(stored_size, is_encrypted=key_id is not None), checksum, encryption, *version
    )


class PackEntries:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def listing(self, pack_id: UUID) -> PackListing | None:
        """Return the bodies that versions refer to, or None if the blob is not a pack that is in use."""
        if not (pack := await self._pool.read(FIND_PACK, {"pack_id": pack_id})):
            return None
        entries = [read_entry(row) for row in await self._pool.read(ENTRIES, {"pack_id": pack_id})]
        bucket_id, storage_class, size = pack[0]
        return PackListing(bucket_id, storage_class, size, entries)

    async def point_at_copy(self, original_id: UUID, copy_id: UUID, offsets: Sequence[int]) -> bool:
        """Move the versions at these offsets to a pack that has their bodies in the same places.

        The original's shards are kept while a metadata snapshot refers to them. Return False if this process paused
        for so long that the unused copy was released.
        """
        for start in range(0, len(offsets), MOVE_ROWS):
            batch = Int8Array(offsets[start : start + MOVE_ROWS])

            async def work(connection: Connection, batch: Int8Array = batch) -> bool:
                parameters = {"pack_id": copy_id, "original_id": original_id, "offsets": batch}
                if not (await connection.execute(LOCK_PACK, parameters)).rowcount:
                    return False
                await connection.execute(POINT_AT_COPY, parameters)
                await connection.execute(HOLD_FOR_SNAPSHOTS, parameters)
                return True

            if not await self._pool.transaction(work, what="a pack"):
                return False
        return True
