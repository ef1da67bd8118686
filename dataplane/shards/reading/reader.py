"""Reads blobs from shards, decoding each segment from any k verified fragments (`dataplane.shards.reading.fragments`).

Only the segments that a range covers are read. While memory allows, they are read in batches and ahead of the consumer.
There are two fast paths: for short ranges (`short_ranges.py`), and for blobs whose data shards are on this node
(`spans.py`). If one fails to return a segment, the rest of the read uses the general path.
"""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from contextlib import aclosing
from contextvars import copy_context
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Protocol

from dataplane.contracts.storage import BlobRecord
from dataplane.crypto.envelope import Envelope, SegmentCipher, not_authentic
from dataplane.crypto.keys import DecryptionError
from dataplane.erasure.codec import codec_for
from dataplane.erasure.stripes import SegmentRange, StripeLayout
from dataplane.errors import ObjectDamaged, ReadTimedOut
from dataplane.runtime.batch_memory import BatchMemory, MemoryShares
from dataplane.runtime.bulk import bulk_threads, bulk_turn
from dataplane.runtime.read_ahead import FIRST_SPAN_SEGMENTS, ReadAhead, SpanSizer
from dataplane.shards.native_read import NativeRead, native_read
from dataplane.shards.reading.fragments import (
    FragmentReader,
    Fragments,
    FragmentsTimedOutError,
    OnDamage,
    TooFewFragmentsError,
    batch_segments,
)
from dataplane.shards.reading.hedging import FragmentTimeouts
from dataplane.shards.reading.short_ranges import read_short_range, short_range_extents
from dataplane.shards.reading.spans import SPAN_SEGMENTS, LocalShardLocator, SpanReader, span_reader
from dataplane.telemetry import metrics
from dataplane.transport.base import ShardTransport

if TYPE_CHECKING:
    from dataplane.tiers.store import TierStore

logger = logging.getLogger("dataplane.shards.reading.reader")

LONG_SEGMENTS = 3 * SPAN_SEGMENTS
"""The minimum number of segments for decrypting in a thread. Shorter reads finish before it pays off."""

Span = Sequence[SegmentRange]


@dataclass(frozen=True, slots=True)
class ReadSettings:
    """The settings for reading blobs."""

    read_ahead_segments: int = 2
    """The number of segments to read ahead, which is rounded up to whole batches. Distant peers raise it."""
    patience: FragmentTimeouts = field(default_factory=FragmentTimeouts)
    spare_core: bool = field(default_factory=lambda: len(os.sched_getaffinity(0)) > 1)
    """Whether there is a second CPU core on which a thread can run alongside the event loop."""


class ContentCopy(Protocol):
    """A place that has the content of blobs in one piece, still encrypted, such as a tier or a backup."""

    def read(self, blob: BlobRecord, start: int, stop: int) -> AsyncGenerator[bytes]:
        """Yield the bytes [start, stop) of the content."""

    def segments(self, blob: BlobRecord, first: int, stop: int) -> AsyncGenerator[bytes]:
        """Yield the segments [first, stop) of the content."""


class ShardReader:
    """Reads blobs from their shards. Each process has one instance."""

    def __init__(
        self,
        transport: ShardTransport,
        envelope: Envelope,
        settings: ReadSettings | None = None,
        *,
        own_files: LocalShardLocator | None = None,
        on_damage: OnDamage | None = None,
        tiers: TierStore | None = None,
        batch_memory: BatchMemory | None = None,
    ) -> None:
        """Create the reader.

        `own_files` locates this node's shards for the fast path. `on_damage` is called for each missing or corrupt
        shard, and the read continues with others.
        """
        self.transport = transport
        self.envelope = envelope
        self.settings = settings or ReadSettings()
        self.own_files = own_files
        self.on_damage = on_damage
        self.tiers = tiers
        memory = batch_memory or BatchMemory(MemoryShares().batch_bytes)
        self.read_ahead = ReadAhead(self.settings.read_ahead_segments, memory.reads, metrics.BLOB_SEGMENTS_READING.inc)
        self._measured_segments = FIRST_SPAN_SEGMENTS
        """The batch size that a read on the general path has most recently measured."""
        self._long_reads = 0
        self._threads = bulk_threads(1, "cached-reads")
        """The thread that decrypts data from the page cache. It never waits for a drive."""

    def read(self, blob: BlobRecord, start: int, stop: int) -> AsyncGenerator[bytes | memoryview]:
        """Yield the verified plaintext bytes [start, stop) in pieces of at most one segment.

        Close the iterator with `aclose` if it is not read to the end. Raises `ObjectDamaged`, `EncryptionKeyMissing`,
        `ReadTimedOut` or `TierUnavailable`.
        """
        if not blob.is_remote:
            return self._read_shards(blob, start, stop)
        assert self.tiers is not None
        return read_copy(self.tiers, self.envelope, blob, start, stop)

    async def _read_shards(self, blob: BlobRecord, start: int, stop: int) -> AsyncGenerator[bytes | memoryview]:
        ranges = StripeLayout.of(blob).cover(start, stop)
        if not ranges:
            return
        cipher = _cipher_of(self.envelope, blob)
        if (extents := short_range_extents(blob, ranges)) is not None:
            parts, patience_seconds = list(zip(ranges, extents, strict=True)), self.settings.patience.hedge_seconds
            if (found := await read_short_range(self, blob, cipher, parts, patience_seconds)) is not None:
                for part in found:
                    yield part
                return
        elif (spans := span_reader(self.own_files, cipher, blob)) is not None:
            yielded = 0
            async with aclosing(self._fast_path(spans, ranges)) as pieces:
                async for piece in pieces:
                    yielded += 1
                    yield piece
                    del piece
            ranges = ranges[yielded:]
            if not ranges:
                return
        segment_reader = _SegmentReader(self, blob, cipher, batched=len(ranges) > 1)
        try:
            if len(ranges) == 1:
                yield await segment_reader.open(ranges[0], await segment_reader.fetch(ranges))
                return
            sizer = self._span_sizer(blob, is_distant=segment_reader.read_ahead_bytes() > 0)
            batches = self.read_ahead.spans(
                segment_reader.fetch, ranges, blob.segment_bytes, sizer, segment_reader.read_ahead_bytes
            )
            async with aclosing(batches):
                async for span, fetched in batches:
                    self._measured_segments = sizer.segments
                    for wanted in span:
                        await bulk_turn()
                        yield await segment_reader.open(wanted, fetched)
        except TooFewFragmentsError as error:
            self._measured_segments = FIRST_SPAN_SEGMENTS  # The size may be outdated, so a retry starts small.
            if isinstance(error, FragmentsTimedOutError):
                raise ReadTimedOut(str(blob.id), error.left, blob.profile.k) from error
            metrics.BLOB_READS_DAMAGED.inc()
            raise ObjectDamaged(str(blob.id), error.left, blob.profile.k) from error
        finally:
            await segment_reader.close()

    def _span_sizer(self, blob: BlobRecord, *, is_distant: bool) -> SpanSizer:
        """Return the sizer for a read on the general path.

        A lone read starts with a small batch, so that sending begins early. Concurrent reads overlap anyway. A read
        from distant peers does not spend a round trip on measuring its first batch, because their windows bound it.
        """
        starts_small = not is_distant and not self.read_ahead.memory.used_bytes
        sizer = SpanSizer(batch_segments(blob), FIRST_SPAN_SEGMENTS if starts_small else self._measured_segments)
        sizer.is_settled |= is_distant
        return sizer

    async def _fast_path(self, spans: SpanReader, ranges: Sequence[SegmentRange]) -> AsyncGenerator[bytes | memoryview]:
        """Yield one piece per range, and stop at the first segment that the fast path cannot return.

        Data in the page cache is read on the event loop, one segment per turn. If this is the process's only long
        read, a thread decrypts while the loop sends. Several long reads occupy the cores without that. From the first
        uncached segment onward, the rest is read ahead in the drive's threads.
        """
        yielded, is_long = 0, len(ranges) >= LONG_SEGMENTS
        self._long_reads += is_long
        try:
            if is_long and self._long_reads == 1 and self.settings.spare_core:
                async with aclosing(self._in_spans(partial(self._read_in_thread, spans), ranges, spans)) as pieces:
                    async for piece in pieces:
                        yield piece
                        yielded += 1
                        if self._long_reads > 1:
                            break
            while yielded < len(ranges) and (cached := spans.read_cached(ranges[yielded : yielded + 1])) is not None:
                yield cached
                del cached  # Free the buffer for reuse while it is still in the CPU cache.
                yielded += 1
                if yielded < len(ranges):
                    await bulk_turn()
            if yielded < len(ranges) and spans.one_drive:
                async with aclosing(self._in_spans(spans.read, ranges[yielded:], spans)) as pieces:
                    async for piece in pieces:
                        yield piece
        finally:
            self._long_reads -= is_long

    def _read_in_thread(self, spans: SpanReader, span: Sequence[SegmentRange]) -> Awaitable[bytes | None]:
        return asyncio.get_running_loop().run_in_executor(self._threads, copy_context().run, spans.read_cached, span)

    async def _in_spans(
        self,
        read: Callable[[Sequence[SegmentRange]], Awaitable[bytes | None]],
        ranges: Sequence[SegmentRange],
        spans: SpanReader,
    ) -> AsyncGenerator[memoryview]:
        """Read the ranges in batches of `SPAN_SEGMENTS` and yield one piece per range, until `read` returns None."""
        async with aclosing(
            self.read_ahead.spans(read, ranges, spans.segment_bytes, SpanSizer(SPAN_SEGMENTS))
        ) as found:
            async for span, plain in found:
                if plain is None:
                    return
                whole, begin = memoryview(plain), 0
                for wanted in span:
                    end = begin + wanted.stop - wanted.start
                    await bulk_turn()
                    yield whole[begin:end]
                    begin = end


async def read_copy(
    copy: ContentCopy, envelope: Envelope, blob: BlobRecord, start: int, stop: int
) -> AsyncGenerator[bytes | memoryview]:
    """Yield the plaintext bytes [start, stop) of a blob from a copy of its content."""
    stripes = StripeLayout.of(blob)
    if not (ranges := stripes.cover(start, stop)):
        return
    if (cipher := _cipher_of(envelope, blob)) is None:
        async with aclosing(copy.read(blob, start, stop)) as pieces:
            async for piece in pieces:
                yield piece
        return
    try:
        async with aclosing(copy.segments(blob, ranges[0].index, ranges[-1].index + 1)) as segments:
            for each in ranges:
                yield _slice(cipher.open(each.index, await anext(segments), last=stripes.is_last(each.index)), each)
    except DecryptionError as error:
        raise _decryption_error(blob, error) from error


def _cipher_of(envelope: Envelope, blob: BlobRecord) -> SegmentCipher | None:
    try:
        return envelope.blob_cipher(blob)
    except DecryptionError as error:
        raise _decryption_error(blob, error) from error


def _slice(segment: bytes | memoryview, wanted: SegmentRange) -> bytes | memoryview:
    if wanted.start == 0 and wanted.stop >= len(segment):
        return segment
    return memoryview(segment)[wanted.start : wanted.stop]


class _SegmentReader:
    """Fetches, decodes and decrypts the segments for one read of a blob."""

    def __init__(self, owner: ShardReader, blob: BlobRecord, cipher: SegmentCipher | None, *, batched: bool) -> None:
        self._blob = blob
        self._stripes = StripeLayout.of(blob)
        self._codec = codec_for(blob.profile)
        self._cipher = cipher
        self._native = None if owner.own_files is None else native_read()
        # In batches, fetching a data shard is cheaper than decoding. With one or two data shards, local parity is still
        # used, because it saves at least half of the network traffic.
        prefer_data = batched and blob.profile.k > 2
        self._fragments = FragmentReader(
            owner.transport, blob, timeouts=owner.settings.patience, on_damage=owner.on_damage, prefer_data=prefer_data
        )

    async def close(self) -> None:
        await self._fragments.close()

    def read_ahead_bytes(self) -> int:
        return self._fragments.read_ahead_bytes()

    async def fetch(self, span: Span) -> dict[int, Fragments]:
        """Fetch the fragments of a span. Peers need not sign encrypted data, because its GCM tag authenticates it."""
        return await self._fragments.take_batch(range(span[0].index, span[-1].index + 1), signed=self._cipher is None)

    async def open(self, wanted: SegmentRange, fetched: dict[int, Fragments]) -> bytes | memoryview:
        """Remove a segment from `fetched` and return its plaintext. Raises `ObjectDamaged` or `TooFewFragmentsError`.

        A segment that is absent or not authentic is read again with signatures and verified checksums.
        """
        index = wanted.index
        if (fragments := fetched.pop(index, None)) is not None:
            try:
                return self._decode(wanted, fragments)
            except DecryptionError:
                self._fragments.find_damage(index, fragments)
        try:
            return self._decode(wanted, await self._fragments.take(index))
        except DecryptionError as error:
            # All frames were intact, so the row's key or sizes must be wrong.
            raise _decryption_error(self._blob, error) from error

    def _decode(self, wanted: SegmentRange, good: Fragments) -> bytes | memoryview:
        if self._codec.missing_data(good) and self._fragments.is_degraded(good):
            metrics.BLOB_SEGMENTS_DEGRADED.inc()
        index, cipher = wanted.index, self._cipher
        coded_bytes, last = self._stripes.coded_bytes(index), self._stripes.is_last(index)
        if cipher is None:
            return _slice(self._codec.decode(good, coded_bytes), wanted)
        plain: bytes | memoryview | None
        if isinstance(self._native, NativeRead):
            data = tuple(self._codec.reconstruct(good, coded_bytes, range(self._blob.profile.k)))
            sizes = self._stripes.plain_bytes(index), wanted.start, wanted.stop
            plain = self._native.segment(data, *cipher.key_and_binding, cipher.chunk_bytes, index, last, *sizes)
        else:
            plain = _slice(cipher.open(index, self._codec.decode(good, coded_bytes), last=last), wanted)
        if plain is None:
            raise not_authentic(index)
        if not good.verified:
            metrics.SHARD_FRAMES_GOOD.inc(len(good))
        return plain


def _decryption_error(blob: BlobRecord, error: DecryptionError) -> ObjectDamaged:
    metrics.BLOB_READS_DAMAGED.inc()
    logger.error("Decryption failed", extra={"blob": str(blob.id), "reason": str(error)})
    return ObjectDamaged(str(blob.id), 0, blob.profile.k)
