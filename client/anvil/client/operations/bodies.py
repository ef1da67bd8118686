"""Adapts bytes, files and iterables to upload bodies that are read in chunks and, if possible, rewound for retries."""

from __future__ import annotations

import os
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Callable, Iterable, Sequence
from contextlib import asynccontextmanager
from typing import IO, Any, Final, Protocol

from anvil.client.operations.session import IoStrategy

CHUNK_BYTES: Final = 1 << 20
"""The maximum amount of data in one message of the native API."""
BUFFERED_CHUNKS: Final = 16
"""The number of chunks buffered from a stream of unknown length. A shorter stream can therefore be sent again."""

Content = bytes | bytearray | memoryview | os.PathLike[str] | IO[bytes] | Iterable[bytes]
AsyncContent = Content | AsyncIterable[bytes]
Progress = Callable[[int, int | None], object]
"""A callback that receives the number of bytes transferred and the total, if known."""


class UploadBody(Protocol):
    size: int | None
    """The size in bytes, or None if it is not known in advance."""

    def pieces(self) -> AsyncGenerator[bytes]:
        """Yield the content in non-empty chunks of at most `CHUNK_BYTES`."""

    async def rewind(self) -> bool:
        """Try to restart `pieces` from the beginning, and return whether that is possible."""


@asynccontextmanager
async def open_body(content: AsyncContent, waits: IoStrategy) -> AsyncIterator[UploadBody]:
    """Open `content` as a `UploadBody`. Raises `TypeError` if it is not binary data, and propagates file errors."""
    if isinstance(content, str):
        raise TypeError("the body is a str: encode it, or name a file with pathlib.Path")
    if isinstance(content, bytes | bytearray | memoryview):
        yield _BytesBody(content)
    elif isinstance(content, os.PathLike):
        file = await waits.disk(open, content, "rb")
        try:
            yield await _from_file(file, waits)
        finally:
            await waits.disk(file.close)
    elif hasattr(content, "read"):
        yield await _from_file(content, waits)
    elif isinstance(content, AsyncIterable):
        yield await _from_stream(_rechunk(content))
    else:
        yield await _from_stream(_rechunk(_from_iterable(content)))


class _BytesBody:
    def __init__(self, data: bytes | bytearray | memoryview) -> None:
        self._view = memoryview(data).cast("B")
        self._data = data
        self.size: int | None = self._view.nbytes

    async def pieces(self) -> AsyncGenerator[bytes]:
        if isinstance(self._data, bytes) and 0 < len(self._data) <= CHUNK_BYTES:
            yield self._data
            return
        for start in range(0, self._view.nbytes, CHUNK_BYTES):
            yield bytes(self._view[start : start + CHUNK_BYTES])

    async def rewind(self) -> bool:
        return True


class _FileBody:
    """A body that reads a seekable file from its current position to its end."""

    def __init__(self, file: Any, start: int, size: int, waits: IoStrategy) -> None:
        self._file = file
        self._start = start
        self._waits = waits
        self.size: int | None = size

    async def pieces(self) -> AsyncGenerator[bytes]:
        while piece := await self._waits.disk(self._file.read, CHUNK_BYTES):
            yield _require_bytes(piece)

    async def rewind(self) -> bool:
        await self._waits.disk(self._file.seek, self._start)
        return True


class _BufferedBody:
    """A body for a stream that was buffered completely."""

    def __init__(self, pieces: Sequence[bytes]) -> None:
        self._pieces = pieces
        self.size: int | None = sum(map(len, pieces))

    async def pieces(self) -> AsyncGenerator[bytes]:
        for piece in self._pieces:
            yield piece

    async def rewind(self) -> bool:
        return True


class _StreamBody:
    """A body for a stream that can be read only once. `first` holds the chunks that were already read."""

    def __init__(self, first: Sequence[bytes], rest: AsyncIterator[bytes]) -> None:
        self._first = list(first)
        self._rest = rest
        self._begun = False
        self.size: int | None = None

    async def pieces(self) -> AsyncGenerator[bytes]:
        self._begun = True
        while self._first:
            yield self._first.pop(0)
        async for piece in self._rest:
            yield piece

    async def rewind(self) -> bool:
        return not self._begun


async def _from_file(file: Any, waits: IoStrategy) -> UploadBody:
    if hasattr(file, "seekable") and file.seekable():
        start = file.tell()
        size = await waits.disk(file.seek, 0, os.SEEK_END) - start
        await waits.disk(file.seek, start)
        return _FileBody(file, start, size, waits)

    async def read() -> AsyncIterator[bytes]:
        while piece := await waits.disk(file.read, CHUNK_BYTES):
            yield piece

    return await _from_stream(_rechunk(read()))


async def _from_stream(pieces: AsyncIterator[bytes]) -> UploadBody:
    first: list[bytes] = []
    while len(first) < BUFFERED_CHUNKS:
        piece = await anext(pieces, None)
        if piece is None:
            return _BufferedBody(first)
        first.append(piece)
    return _StreamBody(first, pieces)


async def _from_iterable(content: Iterable[bytes]) -> AsyncIterator[bytes]:
    for chunk in content:
        yield chunk


async def _rechunk(chunks: AsyncIterable[bytes]) -> AsyncIterator[bytes]:
    """Regroup the chunks into pieces of `CHUNK_BYTES`. The last one may be shorter, but is never empty."""
    buffer = bytearray()
    async for chunk in chunks:
        buffer += _require_bytes(chunk)
        while len(buffer) >= CHUNK_BYTES:
            yield bytes(buffer[:CHUNK_BYTES])
            del buffer[:CHUNK_BYTES]
    if buffer:
        yield bytes(buffer)


def _require_bytes(chunk: bytes) -> bytes:
    if not isinstance(chunk, bytes | bytearray | memoryview):
        raise TypeError(f"the body yields {type(chunk).__name__}, not bytes; open files with 'rb'")
    return chunk
