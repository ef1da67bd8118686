"""Reads blobs from shards, decoding each segment from any k verified fragments (`dataplane.shards.fragments`).

Only the segments that a range covers are read, with up to two read ahead while memory allows. Blobs whose data shards
are on this node use a fast path (`dataplane.shards.spans`). If that fails to return a segment, the rest of the read
uses the general path.
"""

from __future__ import annotations

import asyncio
import logging
import os
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import aclosing
from contextvars import copy_context
from dataclasses import dataclass, field
from functools import partial
from typing import TypeVar

from dataplane.contracts.storage import BlobRecord
from dataplane.crypto.envelope import Envelope, SegmentCipher
from dataplane.crypto.keys import DecryptionError
from dataplane.erasure.codec import codec_for
from dataplane.erasure.stripes import SegmentRange, StripeLayout
from dataplane.errors import ObjectDamaged
from dataplane.shards.fragments import FragmentReader, FragmentTimeouts, OnDamage, TooFewFragmentsError
from dataplane.shards.spans import SPAN_SEGMENTS, LocalShardLocator, SpanReader, span_reader
from dataplane.telemetry import metrics
from dataplane.transport.base import ShardTransport

logger = logging.getLogger(__name__)

LONG_SEGMENTS = 3 * SPAN_SEGMENTS
"""The minimum number of segments for decrypting in a thread. Shorter reads finish before it pays off."""

Span = TypeVar("Span", bound=Sequence[SegmentRange])
Plain = TypeVar("Plain")


@dataclass(frozen=True, slots=True)
class ReadSettings:
    """The settings for reading blobs."""

    read_ahead_segments: int = 2
    max_bytes_in_flight: int = 32 << 20
    """The process-wide memory limit above which read-ahead stops.

    Admission control bounds the minimum that each read needs to make progress.
    """
    patience: FragmentTimeouts = field(default_factory=FragmentTimeouts)
    spare_core: bool = field(default_factory=lambda: len(os.sched_getaffinity(0)) > 1)
    """Whether there is a second CPU core on which a thread can run alongside the event loop."""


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
        self._in_flight_bytes = 0
        self._long_reads = 0
        self._threads = ThreadPoolExecutor(1, "cached-reads")
        """The thread that decrypts data from the page cache. It never waits for a drive."""

    async def read(self, blob: BlobRecord, start: int, stop: int) -> AsyncGenerator[bytes | memoryview, None]:
        """Yield the verified plaintext bytes [start, stop) in pieces of at most one segment.

        Close the iterator with `aclose` if it is not read to the end. Raises `ObjectDamaged` or `EncryptionKeyMissing`.
        """
        ranges = StripeLayout.of(blob).cover(start, stop)
        if not ranges:
            return
        spans = self._span_reader(blob)
        if spans is not None:
            yielded = 0
            async with aclosing(self._fast_path(spans, ranges)) as pieces:
                async for piece in pieces:
                    yielded += 1
                    yield piece
                    del piece
            ranges = ranges[yielded:]
            if not ranges:
                return
        segment_reader = _SegmentReader(self, blob)
        try:
            if len(ranges) == 1:
                yield _slice(await segment_reader.segment(ranges[0].index), ranges[0])
                return
            singly = [(wanted,) for wanted in ranges]
            async with aclosing(self._read_ahead(segment_reader.segments, singly, blob.segment_bytes)) as found:
                async for (wanted,), segment in found:
                    yield _slice(segment, wanted)
        finally:
            await segment_reader.close()

    def _span_reader(self, blob: BlobRecord) -> SpanReader | None:
        try:
            return span_reader(self.own_files, self.envelope, blob)
        except DecryptionError as error:
            raise _decryption_error(blob, error) from error

    async def _fast_path(
        self, spans: SpanReader, ranges: Sequence[SegmentRange]
    ) -> AsyncGenerator[bytes | memoryview, None]:
        """Yield one piece per range, and stop at the first segment that the fast path cannot return.

        Data in the page cache is read on the event loop, one segment per iteration. If this is the process's only long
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
                    await asyncio.sleep(0)  # Yield to the loop, since sending to a fast client never blocks.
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
    ) -> AsyncGenerator[memoryview, None]:
        """Read the ranges in batches of `SPAN_SEGMENTS` and yield one piece per range, until `read` returns None."""
        grouped = [ranges[i : i + SPAN_SEGMENTS] for i in range(0, len(ranges), SPAN_SEGMENTS)]
        async with aclosing(self._read_ahead(read, grouped, spans.segment_bytes)) as found:
            async for span, plain in found:
                if plain is None:
                    return
                whole, begin = memoryview(plain), 0
                for wanted in span:
                    end = begin + wanted.stop - wanted.start
                    yield whole[begin:end]
                    begin = end

    async def _read_ahead(
        self, read: Callable[[Span], Awaitable[Plain]], spans: Iterable[Span], segment_bytes: int
    ) -> AsyncGenerator[tuple[Span, Plain], None]:
        """Yield each span with the result of `read`, in order, while the following spans are read concurrently."""
        waiting = iter(spans)
        ahead: deque[tuple[Span, asyncio.Task[Plain]]] = deque()

        def begin() -> None:
            """Start reading the next span, and further ones while memory allows."""
            while sum(len(span) for span, _ in ahead) <= self.settings.read_ahead_segments:
                if ahead and self._in_flight_bytes + segment_bytes > self.settings.max_bytes_in_flight:
                    return
                span = next(waiting, None)
                if span is None:
                    return
                self._in_flight_bytes += len(span) * segment_bytes
                metrics.BLOB_SEGMENTS_READING.inc(len(span))
                ahead.append((span, asyncio.ensure_future(read(span))))

        def end(span: Span, task: asyncio.Task[Plain]) -> None:
            if not task.done():
                task.cancel()
            self._in_flight_bytes -= len(span) * segment_bytes
            metrics.BLOB_SEGMENTS_READING.dec(len(span))

        try:
            while True:
                begin()
                if not ahead:
                    return
                span, task = ahead.popleft()
                try:
                    plain = await task
                finally:
                    end(span, task)
                yield span, plain
        finally:
            for span, task in ahead:
                end(span, task)
            await asyncio.gather(*(task for _, task in ahead), return_exceptions=True)


def _slice(segment: bytes, wanted: SegmentRange) -> bytes | memoryview:
    if wanted.start == 0 and wanted.stop >= len(segment):
        return segment
    return memoryview(segment)[wanted.start : wanted.stop]


class _SegmentReader:
    """Fetches, decodes and decrypts the segments for one read of a blob."""

    def __init__(self, owner: ShardReader, blob: BlobRecord) -> None:
        self._blob = blob
        self._stripes = StripeLayout.of(blob)
        self._codec = codec_for(blob.profile)
        self._cipher: SegmentCipher | None = None
        if blob.encryption is not None:
            try:
                self._cipher = owner.envelope.cipher(blob.encryption, blob.id.bytes)
            except DecryptionError as error:
                raise _decryption_error(blob, error) from error
        self._fragments = FragmentReader(
            owner.transport, blob, timeouts=owner.settings.patience, on_damage=owner.on_damage
        )

    async def close(self) -> None:
        await self._fragments.close()

    async def segments(self, span: tuple[SegmentRange]) -> bytes:
        """Return the plaintext of a span that has one segment. Raises `ObjectDamaged`."""
        return await self.segment(span[0].index)

    async def segment(self, index: int) -> bytes:
        """Return the plaintext of segment `index`. Raises `ObjectDamaged`."""
        try:
            good = await self._fragments.take(index)
        except TooFewFragmentsError as error:
            metrics.BLOB_READS_DAMAGED.inc()
            raise ObjectDamaged(str(self._blob.id), error.left, self._blob.profile.k) from error
        return self._open(index, good)

    def _open(self, index: int, good: Mapping[int, memoryview]) -> bytes:
        if self._codec.missing_data(good):
            metrics.BLOB_SEGMENTS_DEGRADED.inc()
        coded = self._codec.decode(good, self._stripes.coded_bytes(index))
        if self._cipher is None:
            return coded
        try:
            return self._cipher.open(index, coded, last=self._stripes.is_last(index))
        except DecryptionError as error:
            # All frames were intact, so the row's key or sizes must be wrong.
            raise _decryption_error(self._blob, error) from error


def _decryption_error(blob: BlobRecord, error: DecryptionError) -> ObjectDamaged:
    metrics.BLOB_READS_DAMAGED.inc()
    logger.error("Decryption failed", extra={"blob": str(blob.id), "reason": str(error)})
    return ObjectDamaged(str(blob.id), 0, blob.profile.k)
