"""Reads a range of the original bytes from a compressed blob, and fetches only the blocks that the range overlaps."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncGenerator
from contextlib import aclosing

from dataplane.contracts.storage import BlobRecord
from dataplane.objects.compression.blocks import (
    BLOCK_BYTES,
    INDEX_ENTRY,
    BlockSplitter,
    DamagedBlockError,
    block_count,
    decode_block,
    index_bytes,
)
from dataplane.runtime.bulk import bulk_threads, bulk_turn
from dataplane.runtime.sized_cache import SizedCache
from dataplane.shards.reading.reader import ShardReader

INDEX_CACHE_BYTES = 5 << 20
"""The index of the largest blob, 5 GiB, has 40 KiB."""
THREADS = 2
LONG_BLOCKS = 3
"""The minimum number of blocks for decoding in threads."""


class DecompressingReader:
    """Reads compressed blobs. Each process has one instance."""

    def __init__(self, shards: ShardReader) -> None:
        self._shards = shards
        self._threads = bulk_threads(THREADS, "decompress")
        self._indexes: SizedCache[bytes] = SizedCache(INDEX_CACHE_BYTES)
        self._long_reads = 0

    async def read(self, blob: BlobRecord, start: int, stop: int) -> AsyncGenerator[bytes | memoryview]:
        """Yield a non-empty range block by block. Raises `DamagedBlockError` and the errors of `ShardReader.read`.

        As in `ShardReader`, threads decode ahead only for a lone long read. Several occupy the cores without that.
        """

        def decode(number: int, block: bytes) -> bytes | memoryview:
            data, offset = decode_block(block, number, blob.logical_size), number * BLOCK_BYTES
            is_whole = start <= offset and offset + len(data) <= stop
            return data if is_whole else memoryview(data)[max(start - offset, 0) : stop - offset]

        numbers, loop = range(start // BLOCK_BYTES, block_count(stop)), asyncio.get_running_loop()
        pending: deque[asyncio.Future[bytes | memoryview]] = deque()
        is_long = len(numbers) >= LONG_BLOCKS and self._shards.settings.spare_core
        self._long_reads += is_long
        try:
            async with aclosing(self._blocks(blob, numbers)) as blocks:
                async for number, block in blocks:
                    if is_long and self._long_reads == 1:
                        pending.append(loop.run_in_executor(self._threads, decode, number, block))
                        if len(pending) > 1:
                            yield await pending.popleft()
                    else:
                        if pending:
                            yield await pending.popleft()
                        yield decode(number, block)
                    if number < numbers[-1]:
                        await bulk_turn()
            if pending:
                yield await pending.popleft()
        finally:
            self._long_reads -= is_long
            for future in pending:
                future.cancel()

    async def _blocks(self, blob: BlobRecord, numbers: range) -> AsyncGenerator[tuple[int, bytes]]:
        start, stop = await self._offset(blob, numbers.start), await self._offset(blob, numbers.stop)
        if not 0 <= start < stop <= blob.size:
            raise DamagedBlockError(f"the index places compressed block {numbers.start} outside the blob")
        splitter = BlockSplitter(numbers)
        async with aclosing(self._shards.read(blob, start, stop)) as pieces:
            async for piece in pieces:
                for found in splitter.split(piece):
                    yield found
                if splitter.is_complete:
                    return
        splitter.finish()

    async def _offset(self, blob: BlobRecord, number: int) -> int:
        """Return where a block begins. The two ends of the body are known without the index."""
        index_start = blob.size - index_bytes(blob.logical_size)
        if index_start <= 0 or number > block_count(blob.logical_size):
            raise DamagedBlockError("the sizes of the compressed blob contradict each other")
        if number in (0, block_count(blob.logical_size)):
            return index_start if number else 0
        if (index := self._indexes.get(blob.id)) is None:
            index = b"".join([piece async for piece in self._shards.read(blob, index_start, blob.size)])
            self._indexes.put(blob.id, index)
        return int(INDEX_ENTRY.unpack_from(index, (number - 1) * INDEX_ENTRY.size)[0])
