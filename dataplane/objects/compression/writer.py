"""Compresses a body on its way into a blob, if its first block shows that this is worthwhile."""

from __future__ import annotations

import asyncio
import time
from concurrent.futures import Executor
from dataclasses import replace
from functools import partial

from dataplane.objects.compression.blocks import BLOCK_BYTES, INDEX_ENTRY, encode_block, encode_first_block, may_shrink
from dataplane.objects.digests import ContentHash, DigestFeed
from dataplane.runtime.bulk import BULK_BYTES
from dataplane.runtime.piece_buffer import PieceBuffer
from dataplane.shards.writing.writer import BlobWriter, WrittenBlob

MAX_SILENCE_SECONDS = 120.0
"""Peers abandon a write that sends nothing for ten minutes, and a slow upload of zeros takes longer to fill a segment.

After this time, blocks are stored verbatim until the segment is full.
"""


class CompressingWriter:
    """Wraps a `BlobWriter`, and compresses the body before passing it on.

    Each call to `write` takes one block, which is compressed while the caller receives the next.
    """

    segment_bytes = BLOCK_BYTES

    def __init__(self, writer: BlobWriter, pool: Executor, content_hash: ContentHash | None) -> None:
        """Wrap `writer`. `content_hash` receives the stored bytes, so the blob layer can verify them by itself."""
        self._writer = writer
        self._pool = pool
        self._feed = DigestFeed([content_hash] if content_hash else [], pool)
        self._output = PieceBuffer()
        self._pending: asyncio.Future[bytes] | None = None
        self._ends: list[int] = []
        """The end offset of each stored block. It stays empty if the body is not compressed."""
        self._size = 0
        self._written_at: float | None = None

    async def write(self, segment: bytes, *, last: bool) -> None:
        if self._ends:
            await self._encode_next(segment, last=last)
        elif not self._size and may_shrink(segment) and (block := await self._encode_first(segment)):
            self._add_block(block)
        else:
            self._output.add(segment)
        self._size += len(segment)
        output, segment_bytes = self._output, self._writer.segment_bytes
        while output.size >= (1 if last else segment_bytes):
            stored = output.pop(min(output.size, segment_bytes))
            await self._feed.feed(stored)
            await self._writer.write(stored, last=last and not output.size)
            self._written_at = time.monotonic()

    async def pending_output(self) -> PieceBuffer:
        """Finish the block that is being compressed, and return the buffer of data that has not been passed on."""
        if self._pending is not None:
            self._add_block(await self._pending)
            self._pending = None
        return self._output

    async def wait_for_send(self) -> None:
        await self._writer.wait_for_send()
        await self._feed.drain()

    async def finish(self, content_hash: bytes) -> WrittenBlob:
        written = await self._writer.finish(content_hash)
        return replace(written, blob=replace(written.blob, original_size=self._size)) if self._ends else written

    async def discard(self) -> None:
        if self._pending is not None:
            self._pending.cancel()
        await self._writer.discard()

    async def _encode_first(self, data: bytes) -> bytes | None:
        if len(data) < BULK_BYTES:
            return encode_first_block(data)
        return await asyncio.get_running_loop().run_in_executor(self._pool, encode_first_block, data)

    async def _encode_next(self, data: bytes, *, last: bool) -> None:
        is_overdue = self._written_at is not None and time.monotonic() - self._written_at > MAX_SILENCE_SECONDS
        encode = partial(encode_block, data, self._size // BLOCK_BYTES, verbatim=is_overdue)
        previous, self._pending = self._pending, asyncio.get_running_loop().run_in_executor(self._pool, encode)
        if previous is not None:
            self._add_block(await previous)
        if last or is_overdue:
            self._add_block(await self._pending)
            self._pending = None
        if last:
            self._output.add(b"".join(map(INDEX_ENTRY.pack, self._ends)))

    def _add_block(self, block: bytes) -> None:
        self._ends.append(len(block) + (self._ends[-1] if self._ends else 0))
        self._output.add(block)
