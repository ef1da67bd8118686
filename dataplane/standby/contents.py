"""Fetches bodies and blobs from the other region, and stores them here until their versions are written.

Their ciphertext is not changed, because backups and tiers know a blob's content by its ID.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable, Collection, Sequence
from contextlib import aclosing, suppress
from dataclasses import replace
from functools import partial
from typing import Any, Final, NamedTuple
from uuid import UUID

from psycopg.errors import UniqueViolation

from dataplane.contracts.packs import MAX_PACKED_BYTES, pack_weight
from dataplane.contracts.storage import BlobRecord, Encryption, ErasureProfile
from dataplane.crypto.envelope import INLINE_BINDING, Envelope
from dataplane.erasure.profile import parse_profile
from dataplane.errors import OperationAborted, Unavailable
from dataplane.jobs.packing.pack_writer import store_pack
from dataplane.metadata.database.arrays import UuidArray
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.packs.moves import PackMoves
from dataplane.metadata.records.rows import STANDARD
from dataplane.metadata.records.seal_column import read_seal, seal_fields
from dataplane.metadata.standby.items import PRESENT_BLOBS, State
from dataplane.metadata.versions import held_blobs
from dataplane.shards.blob_ids import new_blob_id
from dataplane.shards.maintenance.coded_content import write_content
from dataplane.shards.reading.packed import entry_checksum
from dataplane.shards.writing.writer import ShardWriter
from dataplane.standby.channel import Frame
from dataplane.standby.client import RegionClient
from dataplane.tasks.waiting import cancel_and_wait
from dataplane.transport.base import ShardFailure

SMALL_TRANSFERS: Final = 16
LARGE_TRANSFERS: Final = 4
"""The blobs that are fetched at once. Those of more than `MAX_PACKED_BYTES` have their own limit."""


class Body(NamedTuple):
    """A small body, ready for its version's row."""

    columns: State
    data: bytes | None
    """The body, unless it is in a pack."""


class ContentFetcher:
    def __init__(
        self,
        client: RegionClient,
        pool: MetadataPool,
        writer: ShardWriter,
        envelope: Envelope,
        require_space: Callable[[], Awaitable[None]],
    ) -> None:
        self._client = client
        self._pool = pool
        self._writer = writer
        self._envelope = envelope
        self.require_space = require_space
        self._slots = {False: asyncio.Semaphore(SMALL_TRANSFERS), True: asyncio.Semaphore(LARGE_TRANSFERS)}
        self._transfers: dict[UUID, asyncio.Task[None]] = {}
        self._holds: dict[UUID, int] = {}

    async def close(self) -> None:
        await cancel_and_wait(*self._transfers.values())
        with suppress(Unavailable):  # The next holder of the lease may still use the blobs.
            await self.release(list(self._holds), after_seconds=600)

    def rewrap_seal(self, state: State) -> State:
        """Return a state whose seal, if any, is under this region's current server key."""
        if state.get("seal") is None:
            return state
        return state | {"seal": seal_fields(self._envelope.object_keys.rewrap(read_seal(state["seal"])))}

    async def missing(self, blob_ids: Collection[UUID]) -> set[UUID]:
        if not blob_ids:
            return set()
        rows = await self._pool.read(PRESENT_BLOBS, {"blob_ids": UuidArray(list(blob_ids))})
        return set(blob_ids) - {blob_id for (blob_id,) in rows}

    async def fetch_blob(self, blob_id: UUID, size: int, storage_class: str | None) -> None:
        """Store a blob and hold it until `release`. Raises `CallFailed` or `Unavailable`."""
        if (transfer := self._transfers.get(blob_id)) is None:
            transfer = self._transfers[blob_id] = asyncio.create_task(self._transfer(blob_id, size, storage_class))
            transfer.add_done_callback(partial(self._forget, blob_id))
        await asyncio.shield(transfer)

    def _forget(self, blob_id: UUID, transfer: asyncio.Task[None]) -> None:
        del self._transfers[blob_id]
        if not transfer.cancelled():
            transfer.exception()  # Its callers may have been cancelled.

    async def release(self, blob_ids: Collection[UUID], *, after_seconds: float = 0.0) -> None:
        if held := {each: self._holds[each] for each in blob_ids if each in self._holds}:
            ending = partial(held_blobs.end_holds, hold_ids=held.values(), after_seconds=after_seconds)
            await self._pool.transaction(ending, what="a standby's blobs")
            for blob_id in held:
                self._holds.pop(blob_id, None)

    async def _transfer(self, blob_id: UUID, size: int, storage_class: str | None) -> None:
        async with self._slots[size > MAX_PACKED_BYTES]:
            if not await self.missing([blob_id]):
                return
            async with aclosing(self._client.stream("blob", id=blob_id)) as frames:
                header = await anext(frames)
                assert isinstance(header, dict)
                blob = replace(self._read_blob(blob_id, header), storage_class=storage_class)
                try:
                    writer = self._writer
                    blob = await write_content(writer.transport, blob, _segments(frames), writer.settings, is_new=True)
                except ShardFailure as failure:
                    raise Unavailable(f"A blob could not be written: {failure}") from failure
        # If another process has stored the blob meanwhile, the orphan sweep removes these shards.
        with suppress(OperationAborted, UniqueViolation):
            adding = partial(held_blobs.add_held_blob, blob=blob)
            self._holds[blob_id] = await self._pool.transaction(adding, what="a standby's blob")

    def _read_blob(self, blob_id: UUID, header: dict[str, Any]) -> BlobRecord:
        return BlobRecord(
            blob_id,
            header["size"],
            ErasureProfile(1, 0),
            header["segment_bytes"],
            (),
            self._read_key(header, blob_id.bytes),
            bytes.fromhex(header["content_hash"]),
            coded_as=new_blob_id(),
            wanted_profile=_read_profile(header),
            original_size=header["original_size"],
            chunk_bytes=header["chunk_bytes"],
        )

    def _read_key(self, header: dict[str, Any], binding: bytes) -> Encryption | None:
        """Return a data key under this region's current server key, whose predecessor may be about to be retired."""
        if (key := header["key"]) is None:
            return None
        return self._envelope.rewrap(Encryption(key[0], bytes.fromhex(key[1])), binding)

    async def fetch_bodies(self, bucket_id: int, states: Sequence[State]) -> dict[int, Body | str]:
        """Return the body of each version, or why it is unreadable, by its row ID there. Changed ones are left out.

        Bodies that were packed there go straight into a pack, instead of through the database.
        """
        by_row_id = {state["row_id"]: state for state in states}
        wanted = [(row_id, state["created"], state["etag"]) for row_id, state in by_row_id.items()]
        found: dict[int, Body | str] = {}
        packed: dict[str, list[tuple[dict[str, Any], State, bytes]]] = {}
        async with aclosing(self._client.stream("bodies", versions=wanted)) as frames:
            async for header in frames:
                assert isinstance(header, dict)
                if "problem" in header:
                    found[header["row_id"]] = header["problem"]
                    continue
                data, key = await anext(frames), self._read_key(header, INLINE_BINDING)
                assert isinstance(data, bytes)
                columns = {"encryption_key_id": key.key_id, "wrapped_key": f"\\x{key.wrapped_key.hex()}"} if key else {}
                found[header["row_id"]] = Body(columns, data)
                if header["is_packed"]:
                    storage_class = by_row_id[header["row_id"]]["storage_class"] or STANDARD
                    packed.setdefault(storage_class, []).append((header, columns, data))
        for storage_class, bodies in packed.items():
            weight = sum(pack_weight(stored_size(by_row_id[header["row_id"]])) for header, _, _ in bodies)
            found |= await self._pack(bucket_id, storage_class, bodies, weight)
        return found

    async def _pack(
        self, bucket_id: int, storage_class: str, bodies: Sequence[tuple[dict[str, Any], State, bytes]], weight: int
    ) -> dict[int, Body]:
        pieces, profile = [data for _, _, data in bodies], _read_profile(bodies[0][0])
        blob = await store_pack(self._writer.transport, pieces, self._writer.settings, storage_class, profile)
        await PackMoves(self._pool).add_pack(blob, bucket_id, storage_class, weight)
        found, offset = {}, 0
        for header, columns, data in bodies:
            place = {"pack_id": str(blob.id), "pack_offset": offset, "pack_checksum": entry_checksum(data)}
            found[header["row_id"]] = Body(columns | place | {"original_blob_id": header["original_blob_id"]}, None)
            offset += len(data)
        return found


def stored_size(state: State) -> int:
    return int(state["compressed_size"] or state["size"])


def _read_profile(header: dict[str, Any]) -> ErasureProfile | None:
    return parse_profile(header["wanted_profile"]) if header["wanted_profile"] else None


async def _segments(frames: AsyncGenerator[Frame]) -> AsyncGenerator[bytes]:
    async for frame in frames:
        assert isinstance(frame, bytes)
        yield frame
