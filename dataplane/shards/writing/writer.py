"""Writes blobs by encrypting and erasure coding their segments and sending them to a quorum of stores.

Each blob has a `BlobWriter`. Call `write` for each segment in order, then `finish` or `discard`. One segment is sent
while the next is received, and the memory of all writers together is bounded. While memory allows, segments after the
first are sent in batches, because each call of a store costs a thread handoff or a message. A batch reserves all its
memory at once, since a few full batches cost less than many short ones.

A store that fails on the first segment is replaced by another. If it fails later, its shard is *owed*, which means left
for repair. Shards that are still pending at quorum are owed too after a grace period. Their progress restarts it,
unless their link is much slower than the others.

A wide stripe never owes a shard. If it ends incomplete, the blob is read back and written to the stores that work,
before the write is acknowledged. So is any blob that lacks a shard because a store has filled up.
"""

from __future__ import annotations

import asyncio
import logging
import math
import time
from contextlib import aclosing
from dataclasses import dataclass, replace

from dataplane.contracts.storage import BlobRecord, ErasureProfile
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.object_keys import ObjectCipher
from dataplane.erasure.stripes import CHUNK_BYTES
from dataplane.errors import DomainError, QuorumNotReached, StorageFull
from dataplane.runtime.batch_memory import BatchMemory
from dataplane.runtime.budget import ByteBudget
from dataplane.runtime.bulk import bulk_threads
from dataplane.runtime.tracebacks import cancel_and_forget
from dataplane.shards.reading.coded_segments import read_content
from dataplane.shards.reading.fragments import BATCH_BYTES, BATCH_SEGMENTS, TooFewFragmentsError
from dataplane.shards.writing.store_selection import WriteSettings, choose_stores
from dataplane.shards.writing.write_attempt import Frames, WriteAttempt
from dataplane.telemetry import metrics
from dataplane.transport.base import ShardFailures, ShardTransport

logger = logging.getLogger("dataplane.shards.writing.writer")

MAX_PLACEMENTS = 3
"""The maximum number of placements tried for a blob. Each retry uses the remaining stores."""

COPIES_OF_A_SEGMENT = 3
"""The memory of an in-flight segment as a multiple of its size: plaintext, ciphertext and fragments.

Parity can make the fragments up to twice as large.
"""

ROOM_SECONDS = 1.0
ENCODE_THREADS = 2
CONCURRENT_BATCHES = 4
"""The number of full batches that should fit into the memory for writes, so that some fill while others are sent."""
BATCH_SECONDS = 1.0
"""The silence after which an incomplete batch is sent, so that a slow upload frees its memory."""


@dataclass(frozen=True, slots=True)
class WrittenBlob:
    """A blob that is durable at write quorum. The shards in `owed` are not confirmed and need repair."""

    blob: BlobRecord
    owed: tuple[int, ...]


class ShardWriter:
    """Creates `BlobWriter`s. Each process has one instance. If `envelope` is None, data is stored unencrypted."""

    def __init__(
        self,
        transport: ShardTransport,
        envelope: Envelope | None,
        settings: WriteSettings | None = None,
        batch_memory: BatchMemory | None = None,
    ) -> None:
        self.transport = transport
        self.envelope = envelope
        self.settings = settings or WriteSettings()
        self.memory = ByteBudget("segments to be written", self.settings.memory.sending_bytes)
        self.batch_memory = (batch_memory or BatchMemory(self.settings.memory.batch_bytes)).writes
        self.threads = bulk_threads(ENCODE_THREADS, "encode")
        self._stragglers: set[asyncio.Task[ShardFailures]] = set()
        self._has_room_until = 0.0

    @property
    def is_writing(self) -> bool:
        return self.memory.used_bytes > 0 or self.batch_memory.used_bytes > 0

    def begin(
        self,
        size: int | None = None,
        key: ObjectCipher | None = None,
        profile: ErasureProfile | None = None,
        storage_class: str = "STANDARD",
    ) -> BlobWriter:
        """Return a writer for one blob of `size` bytes, if known. No I/O happens before the first segment.

        `key` is an object key that encrypts the plaintext before any other processing. `profile` is the bucket's
        erasure coding profile, which is used if enough stores are available.
        """
        return BlobWriter(self, size, key, profile, None if storage_class == "STANDARD" else storage_class)

    async def require_room(self) -> None:
        """Raise `StorageFull` if the stores have no room for new blobs. A success is remembered briefly.

        Bodies that wait to be packed would otherwise pile up in the database, and take the space that compaction needs.
        """
        if time.monotonic() < self._has_room_until:
            return
        self._has_room_until = time.monotonic() + ROOM_SECONDS
        try:
            await choose_stores(self.transport, None, self.settings)
        except QuorumNotReached:
            pass  # The body can wait for the stores to return.
        except StorageFull:
            self._has_room_until = 0.0
            raise

    def chunk_bytes(self, size: int | None) -> int:
        """Return the `BlobRecord.chunk_bytes` of a new blob. A range can touch two chunks, so fewer gain nothing."""
        largest = min(self.settings.segment_bytes, self.settings.segment_bytes if size is None else size)
        return CHUNK_BYTES if self.envelope is not None and largest > 2 * CHUNK_BYTES else 0

    def batch_segments(self, data_shards: int, each_bytes: int) -> int:
        """Return the size of a new batch whose segments need `each_bytes` of memory each.

        Half a batch still saves most of the messages, so that is the size once half of the memory is taken. A single
        node saves only thread handoffs, which are worth no more than that size.
        """
        memory, half = self.batch_memory, BATCH_SEGMENTS // 2
        if self.transport.spans_nodes:
            wanted = min(BATCH_SEGMENTS if 2 * memory.free_bytes >= memory.max_bytes else half, 2 * data_shards)
        else:
            wanted = min(half, data_shards)
        fitting = min(BATCH_BYTES // self.settings.segment_bytes, memory.max_bytes // CONCURRENT_BATCHES // each_bytes)
        return min(wanted, max(2, fitting))

    async def close(self) -> None:
        """Wait for the shard writes that were still running when their blob reached quorum."""
        if self._stragglers:
            await asyncio.wait(self._stragglers)

    def leave(self, task: asyncio.Task[ShardFailures]) -> None:
        """Hold a reference to a straggling shard write until it finishes."""
        self._stragglers.add(task)
        task.add_done_callback(self._stragglers.discard)


class BlobWriter:
    """Writes one blob. Only one task may use it at a time."""

    def __init__(
        self,
        owner: ShardWriter,
        size: int | None,
        key: ObjectCipher | None,
        profile: ErasureProfile | None,
        storage_class: str | None,
    ) -> None:
        self._owner = owner
        self._key = key
        self._profile = profile
        self._storage_class = storage_class
        self._declared_size = size
        self._placement: WriteAttempt | None = None
        self._attempts = 0
        self._avoided: set[int] = set()
        self._full: set[int] = set()
        self._sending: asyncio.Task[None] | None = None
        """The running send. Keeping a failed one would form a cycle with its traceback, which holds the batch."""
        self._size = 0
        self._segments = 0
        self._ended = False
        self._held: dict[int, bytes] = {}
        """The segments that have not been sent yet, by index."""
        self._held_bytes = 0
        """The part of the memory for batches that is reserved for these segments and the rest of their batch."""
        self._batch_segments = 0
        self._returned_at = 0.0
        """The time since which the caller has been receiving the next segment."""
        self._timer: asyncio.TimerHandle | None = None

    @property
    def segment_bytes(self) -> int:
        return self._owner.settings.segment_bytes

    async def write(self, segment: bytes, *, last: bool) -> None:
        """Hold `segment` back for a batch, or wait until the previous batch has been written and start sending it.

        All segments but the last must have `segment_bytes` bytes. Raises `QuorumNotReached` or `StorageFull`.
        """
        settings = self._owner.settings
        if self._ended or not 0 < len(segment) <= settings.segment_bytes:
            raise ValueError(f"a segment of {len(segment)} bytes cannot follow here")
        if not last and len(segment) != settings.segment_bytes:
            raise ValueError(f"only the last segment may have {len(segment)} bytes")
        self._held[self._segments] = segment
        self._segments += 1
        self._size += len(segment)
        if len(self._held) == 1 and not last:
            self._begin_batch()
        if last or not self._held_bytes or len(self._held) >= self._batch_segments:
            self._stop_timer()
            await self.wait_for_send()
            taken_bytes = 0 if self._held_bytes else await self._reserve_single(len(segment), last=last)
            self._start_send(taken_bytes, last=last)
        self._returned_at = time.monotonic()

    async def _reserve_single(self, size: int, *, last: bool) -> int:
        """Reserve the memory for a segment without a batch. Return the part that is not taken from that of batches."""
        owner, needed_bytes = self._owner, size * COPIES_OF_A_SEGMENT
        if taken_bytes := owner.memory.try_take(needed_bytes):
            return taken_bytes
        batches, is_small = owner.batch_memory, last and size < self.segment_bytes
        # Full segments leave a quarter, so that small objects need not queue behind them.
        if is_small or batches.free_bytes - needed_bytes >= batches.max_bytes // 4:
            self._held_bytes = batches.try_take(needed_bytes)
        return 0 if self._held_bytes else await owner.memory.take(needed_bytes)

    def _begin_batch(self) -> None:
        """Reserve the memory for a batch that starts with the latest segment, if enough is free.

        Clients that take long to fill a batch leave a quarter of the memory to faster ones.
        """
        waited_seconds = time.monotonic() - self._returned_at
        if self._placement is None or waited_seconds > BATCH_SECONDS:
            return
        memory, profile = self._owner.batch_memory, self._placement.profile
        # The frames replace the plaintext. Both exist only in the few threads that encode.
        each_bytes = self.segment_bytes * profile.shards // profile.k
        count = self._owner.batch_segments(profile.k, each_bytes)
        if self._declared_size is not None and self._declared_size > self._size:
            count = min(count, 1 + math.ceil((self._declared_size - self._size) / self.segment_bytes))
        if count < 2 or (count * waited_seconds > BATCH_SECONDS and memory.free_bytes < memory.max_bytes // 4):
            return
        if taken_bytes := memory.try_take(count * each_bytes):
            self._batch_segments, self._held_bytes = count, taken_bytes
            self._timer = asyncio.get_running_loop().call_later(BATCH_SECONDS, self._send_overdue)

    def _send_overdue(self) -> None:
        """Send an incomplete batch if its client has fallen silent. This never runs during `write`."""
        previous, left_seconds = self._sending, self._returned_at + BATCH_SECONDS - time.monotonic()
        if left_seconds > 0 or (previous is not None and not previous.done()):
            delay_seconds = max(left_seconds, BATCH_SECONDS / 10)
            self._timer = asyncio.get_running_loop().call_later(delay_seconds, self._send_overdue)
        elif previous is not None and (previous.cancelled() or previous.exception() is not None):
            self._drop_batch()  # The failure stays in `_sending`, and is raised before anything else is sent.
        else:
            self._timer = None
            self._start_send(0, last=False)

    def _start_send(self, taken_bytes: int, *, last: bool) -> None:
        batch, held_bytes, count = self._held, self._held_bytes, len(self._held)
        self._held, self._held_bytes, self._ended = {}, 0, last
        metrics.BLOB_SEGMENTS_WRITING.inc(count)
        self._sending = asyncio.create_task(self._send(batch, last))
        self._sending.add_done_callback(lambda _task: self._release(count, taken_bytes, held_bytes))

    def _stop_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _drop_batch(self) -> None:
        self._stop_timer()
        self._owner.batch_memory.give(self._held_bytes)
        self._held, self._held_bytes = {}, 0

    def _release(self, segments: int, taken_bytes: int, held_bytes: int) -> None:
        metrics.BLOB_SEGMENTS_WRITING.dec(segments)
        self._owner.memory.give(taken_bytes)
        self._owner.batch_memory.give(held_bytes)

    async def finish(self, content_hash: bytes = b"") -> WrittenBlob:
        """Wait until the blob is durable at quorum and return it. Raises `QuorumNotReached` or `StorageFull`."""
        await self.wait_for_send()
        if not self._ended and self._segments:
            raise ValueError("the last segment has not been written")
        if self._placement is None:
            # An empty blob gets header-only shards, so that their loss is still detected.
            await self._send({}, last=True)
        assert self._placement is not None
        while self._placement.is_incomplete:
            await self._write_again(self._placement)
        placement = self._placement
        owed = placement.plan.owed()
        metrics.BLOB_WRITES_DURABLE.inc()
        metrics.SHARD_WRITES_DURABLE.inc(placement.plan.durable)
        metrics.SHARD_OWED.inc(len(owed))
        blob = placement.record(self._size, content_hash)
        if self._profile or self._storage_class:
            blob = replace(blob, wanted_profile=self._profile, storage_class=self._storage_class)
        return WrittenBlob(blob, owed)

    async def _write_again(self, incomplete: WriteAttempt) -> None:
        """Write the blob from the shards of an incomplete attempt to a new stripe, and remove those shards."""
        blob = incomplete.record(self._size, b"")
        self._note_failures(incomplete)
        self._placement, self._declared_size, self._size, self._segments, self._ended = None, blob.size, 0, 0, False
        try:
            async with aclosing(read_content(self._owner.transport, blob, suspect=incomplete.plan.failed)) as segments:
                async for coded in segments:
                    last = self._size + self.segment_bytes >= blob.size
                    segment = incomplete.decrypt(self._segments, coded, last=last)
                    if self._key is not None:
                        segment = self._key.transform(blob.id, self._size)(segment)
                    await self.write(segment, last=last)
            await self.wait_for_send()
        except TooFewFragmentsError as error:
            raise QuorumNotReached(error.left, blob.profile.k, "too many stores failed during the upload") from None
        finally:
            await incomplete.discard()

    async def discard(self) -> None:
        """Remove all shards of the blob after a failure. This also works after `finish`, and never raises."""
        self._drop_batch()
        if self._sending is not None:
            cancel_and_forget(self._sending)
            await asyncio.gather(self._sending, return_exceptions=True)
            self._sending = None
        if self._placement is not None:
            await self._placement.discard()
            metrics.BLOB_WRITES_REFUSED.inc()

    async def wait_for_send(self) -> None:
        """Wait until the batch that is being sent has been written. Raises `QuorumNotReached` or `StorageFull`."""
        while (sending := self._sending) is not None:
            try:
                await sending
            except Exception:
                self._sending = sending = None
                self._drop_batch()
                raise
            if self._sending is sending:  # An overdue batch may have followed it.
                self._sending = None

    async def _send(self, batch: dict[int, bytes], last: bool) -> None:
        count, final_size = len(batch), self._size if last else None
        if self._placement is not None:
            encoding = asyncio.get_running_loop().run_in_executor(
                self._owner.threads, self._encode, self._placement, batch, last
            )
            await self._placement.send(await encoding, count, final_size=final_size)
            return
        while True:
            self._placement = await self._place()
            try:
                await self._placement.send(
                    self._encode(self._placement, batch.copy(), last), count, final_size=final_size
                )
            except DomainError:
                if self._attempts >= MAX_PLACEMENTS:
                    raise
                self._note_failures(self._placement)
                await self._placement.discard()
            else:
                return

    def _note_failures(self, attempt: WriteAttempt) -> None:
        """Keep the next attempt off the stores that failed. A full store still counts for the blob's protection."""
        self._full |= attempt.full_stores
        if attempt.is_wide:
            self._avoided |= attempt.failed_stores - attempt.full_stores

    def _encode(self, placement: WriteAttempt, batch: dict[int, bytes], last: bool) -> Frames:
        """Remove the segments from `batch` and return their frames. The object key, if any, is applied first."""
        first = min(batch, default=0)
        segments = (batch.pop(index) for index in list(batch))
        if self._key is not None:
            encrypt = self._key.transform(placement.blob_id, first * self.segment_bytes)
            segments = (encrypt(segment) for segment in segments)
        return placement.encoder.encode(first, list(segments), ends=last)

    async def _place(self) -> WriteAttempt:
        owner, settings = self._owner, self._owner.settings
        self._attempts += 1
        chunk_bytes = owner.chunk_bytes(self._declared_size)
        topology, stripe = await choose_stores(
            owner.transport,
            self._declared_size,
            settings,
            self._profile,
            self._avoided,
            storage_class=self._storage_class,
            full=self._full,
        )
        return WriteAttempt(
            owner.transport,
            owner.envelope,
            settings,
            stripe=stripe,
            topology=topology,
            size=self._declared_size,
            chunk_bytes=chunk_bytes,
            on_straggler=owner.leave,
            is_final=self._attempts >= MAX_PLACEMENTS,
        )
