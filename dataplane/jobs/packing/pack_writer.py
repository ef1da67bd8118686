"""Writes one pack and moves versions into it. Packing and compaction share these steps:

1. Write all shards durably and read them back. A crash leaves files that the orphan sweep removes.
2. Record the pack. A crash leaves an unused pack, which compaction releases.
3. Point the versions at it, in batches. A crash leaves some of them where they were.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import aclosing, suppress
from dataclasses import dataclass, field, replace

from dataplane.contracts.objects import InlineBody, ObjectVersion
from dataplane.contracts.packs import MAX_PACKED_BYTES, MAX_UNPACKED_BYTES, pack_weight
from dataplane.contracts.storage import BlobRecord, ErasureProfile
from dataplane.errors import (
    EncryptionKeyMissing,
    ObjectDamaged,
    QuorumNotReached,
    ReadTimedOut,
    StorageFull,
    TierUnavailable,
    Unavailable,
)
from dataplane.jobs.shard_replacement import verify_or_delete
from dataplane.metadata.packs.entries import entry_length
from dataplane.metadata.packs.moves import MOVE_ROWS, LoadedVersion, PackEntry, PackMoves
from dataplane.metadata.records.rows import storage_class_or_none
from dataplane.runtime.failpoints import hit
from dataplane.runtime.piece_buffer import in_blocks
from dataplane.shards.blob_ids import new_blob_id
from dataplane.shards.maintenance.coded_content import write_content
from dataplane.shards.reading.packed import entry_checksum, read_packed, read_together
from dataplane.shards.reading.reader import ShardReader
from dataplane.shards.writing.store_selection import WriteSettings, choose_stores
from dataplane.telemetry import metrics
from dataplane.transport.base import ShardFailure, ShardTransport

logger = logging.getLogger("dataplane.jobs.packing.pack_writer")

LOAD_BYTES = 2 << 20
READ_CONCURRENCY = 8

SizedRow = tuple[int, int]
"""The row ID and the `pack_weight` of a version."""
WantedProfile = Callable[[int, str], Awaitable[ErasureProfile | None]]
"""Returns the profile for a bucket ID and a storage class, or None for the default."""


def split_rows(rows: Iterable[SizedRow], limit_bytes: int) -> Iterator[list[SizedRow]]:
    """Yield runs of rows, each of which ends as soon as it reaches the limit."""
    run, size = [], 0
    for row in rows:
        run.append(row)
        size += row[1]
        if size >= limit_bytes:
            yield run
            run, size = [], 0
    if run:
        yield run


@dataclass(slots=True)
class PackOutcome:
    moved: int = 0
    unreadable: list[int] = field(default_factory=list)
    """The row IDs of the versions whose bodies could not be read. They stay where they are."""
    unsuitable: list[int] = field(default_factory=list)
    """Those of the versions that are gone or should not be packed."""


class PackWriter:
    def __init__(
        self,
        moves: PackMoves,
        reader: ShardReader,
        settings: Callable[[], WriteSettings],
        wanted_profile: WantedProfile,
    ) -> None:
        self._moves = moves
        self._reader = reader
        self._transport = reader.transport
        self._settings = settings
        self._wanted_profile = wanted_profile

    def using_headroom(self) -> PackWriter:
        """Return a writer that may use the space that other writes leave free."""
        return PackWriter(
            self._moves, self._reader, lambda: replace(self._settings(), keep_headroom=False), self._wanted_profile
        )

    async def has_room(self, bucket_id: int, storage_class: str, size: int) -> bool:
        """Return whether packs of this total size would fit, with as much parity as while all stores work."""
        policy = self._transport.policy.for_class(storage_class)
        wanted = await self._wanted_profile(bucket_id, storage_class)
        try:
            _, stripe = await choose_stores(
                self._transport, size, self._settings(), wanted, storage_class=storage_class
            )
        except QuorumNotReached, StorageFull:
            return False
        best = next(policy.stripes(policy.topology, floor=policy.floor, wanted=wanted), stripe)
        return stripe.profile.m >= best.profile.m

    async def write(self, bucket_id: int, storage_class: str, rows: Sequence[SizedRow]) -> PackOutcome:
        """Move versions into a new pack. Raises `Unavailable`."""
        loaded: list[LoadedVersion] = []
        for run in split_rows(rows, LOAD_BYTES):
            loaded += filter(_is_suitable, await self._moves.load([row_id for row_id, _ in run]))
        loaded.sort(key=lambda each: each.version.key)  # Clients often read a folder in order.
        suitable = {each.version.row_id for each in loaded}
        outcome = PackOutcome(unsuitable=[row_id for row_id, _ in rows if row_id not in suitable])
        # A version whose class has just changed is queued for that class. It must not follow this pack to a tier.
        loaded = [each for each in loaded if each.version.packed or each.version.storage_class == storage_class]
        entries, pieces, offset = [], [], 0
        for each, body in zip(loaded, await self._read_bodies([each.version for each in loaded]), strict=True):
            if body is None or len(body.data) != entry_length(
                each.version.stored_size, is_encrypted=bool(body.encryption)
            ):
                outcome.unreadable.append(each.version.row_id)
                continue
            entries.append(PackEntry(each, offset, entry_checksum(body.data), body.encryption))
            pieces.append(body.data)
            offset += len(body.data)
        if outcome.unreadable:
            extra = {"bucket": bucket_id, "objects": len(outcome.unreadable)}
            logger.warning("Unreadable objects were not packed; `anvil verify` names them", extra=extra)
        if not entries:
            return outcome
        wanted = await self._wanted_profile(bucket_id, storage_class)
        blob = await store_pack(self._transport, pieces, self._settings(), storage_class, wanted)
        hit("packs.published")
        weight = sum(pack_weight(each.loaded.version.stored_size) for each in entries)
        await self._moves.add_pack(blob, bucket_id, storage_class, weight)
        hit("packs.recorded")
        for start in range(0, len(entries), MOVE_ROWS):
            outcome.moved += await self._moves.move(blob.id, entries[start : start + MOVE_ROWS])
            hit("packs.rows_moved")
        metrics.PACKED_OBJECTS.inc(outcome.moved)
        return outcome

    async def _read_bodies(self, versions: Sequence[ObjectVersion]) -> list[InlineBody | None]:
        bodies = [version.inline for version in versions]
        remote = {
            index: each.packed for index, each in enumerate(versions) if each.packed and each.packed.pack.is_remote
        }
        waiting = iter([index for index, body in enumerate(bodies) if body is None and index not in remote])
        for pack_id in {each.pack.id for each in remote.values()}:
            of_pack = {index: each for index, each in remote.items() if each.pack.id == pack_id}
            with suppress(TierUnavailable, EncryptionKeyMissing):
                for index, body in zip(of_pack, await read_together(self._reader, [*of_pack.values()]), strict=True):
                    bodies[index] = body

        async def read_next() -> None:
            for index in waiting:
                bodies[index] = await self._read_stored(versions[index])
                await asyncio.sleep(0)  # A read from the page cache never yields to the event loop.

        async with asyncio.TaskGroup() as group:
            for _ in range(READ_CONCURRENCY):
                group.create_task(read_next())
        return bodies

    async def _read_stored(self, version: ObjectVersion) -> InlineBody | None:
        """Read a body from its pack or blob, in the format of an inline body. Return None if it is unreadable."""
        try:
            if version.packed is not None:
                return await read_packed(self._reader, version.packed)
            if version.blob is None:
                return None
            async with aclosing(self._reader.read(version.blob, 0, version.blob.size)) as pieces:
                data = b"".join([piece async for piece in pieces])
        except EncryptionKeyMissing, ObjectDamaged, ReadTimedOut:
            return None
        return self._reader.envelope.seal_inline(data) if version.blob.encryption else InlineBody(data)


async def store_pack(
    transport: ShardTransport,
    pieces: Sequence[bytes],
    settings: WriteSettings,
    storage_class: str,
    wanted: ErasureProfile | None,
) -> BlobRecord:
    """Write the shards of a new pack and read them back. Raises `Unavailable`."""
    blob = BlobRecord(new_blob_id(), sum(map(len, pieces)), ErasureProfile(1, 0), settings.segment_bytes, (), None)
    blob = replace(blob, wanted_profile=wanted, storage_class=storage_class_or_none(storage_class))
    segments = in_blocks(_as_stream(pieces), settings.segment_bytes)
    try:
        blob = await write_content(transport, blob, segments, settings, is_new=True)
        await verify_or_delete(transport, blob)
    except ShardFailure as failure:
        raise Unavailable(f"A pack could not be written: {failure}") from failure
    return blob


def _is_suitable(loaded: LoadedVersion) -> bool:
    """Return whether to pack a version. Copies that share a blob would take more space in packs."""
    version = loaded.version
    if version.blob is not None and version.blob.tier_copy is not None:
        return False
    return MAX_UNPACKED_BYTES < version.size <= MAX_PACKED_BYTES and not version.part_count and not loaded.shares_blob


async def _as_stream(pieces: Iterable[bytes]) -> AsyncGenerator[bytes]:
    for piece in pieces:
        yield piece
