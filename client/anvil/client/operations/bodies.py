"""Adapts bytes, files and iterables to upload bodies that are read in chunks and, if possible, rewound for retries."""

from __future__ import annotations

import os
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Callable, Iterable, Sequence
from contextlib import asynccontextmanager
from typing import IO, Any, Final, Protocol

from anvil.client.operations.session import Waits

PIECE_BYTES: Final = 1 << 20
"""The maximum amount of data in one message of the native API."""
HELD_PIECES: Final = 16
"""The number of chunks buffered from a stream of unknown length. A shorter stream can therefore be sent again."""

Content = bytes | bytearray | memoryview | os.PathLike[str] | IO[bytes] | Iterable[bytes]
AsyncContent = Content | AsyncIterable[bytes]
Progress = Callable[[int, int | None], object]
"""A callback that receives the number of bytes transferred and the total, if known."""


class Body(Protocol):
    size: int | None
    """The size in bytes, or None if it is not known in advance."""

    def pieces(self) -> AsyncGenerator[bytes, None]:
        """Yield the content in non-empty chunks of at most `PIECE_BYTES`."""

    async def rewind(self) -> bool:
        """Try to restart `pieces` from the beginning, and return whether that is possible."""


@asynccontextmanager
async def opened(content: AsyncContent, waits: Waits) -> AsyncIterator[Body]:
    """Open `content` as a `Body`. Raises `TypeError` if it is not binary data, and propagates file errors."""
    if isinstance(content, str):
        raise TypeError("the body is a str: encode it, or name a file with pathlib.Path")
    if isinstance(content, bytes | bytearray | memoryview):
        yield _Memory(content)
    elif isinstance(content, os.PathLike):
        file = await waits.disk(open, content, "rb")
        try:
            yield await _of_file(file, waits)
        finally:
            await waits.disk(file.close)
    elif hasattr(content, "read"):
        yield await _of_file(content, waits)
    elif isinstance(content, AsyncIterable):
        yield await _of_stream(_whole_pieces(content))
    else:
        yield await _of_stream(_whole_pieces(_from_iterable(content)))


class _Memory:
    def __init__(self, data: bytes | bytearray | memoryview) -> None:
        self._view = memoryview(data).cast("B")
        self._data = data
        self.size: int | None = self._view.nbytes

    async def pieces(self) -> AsyncGenerator[bytes, None]:
        if isinstance(self._data, bytes) and 0 < len(self._data) <= PIECE_BYTES:
            yield self._data
            return
        for start in range(0, self._view.nbytes, PIECE_BYTES):
            yield bytes(self._view[start : start + PIECE_BYTES])

    async def rewind(self) -> bool:
        return True


class _File:
    """A body that reads a seekable file from its current position to its end."""

    def __init__(self, file: Any, start: int, size: int, waits: Waits) -> None:
        self._file = file
        self._start = start
        self._waits = waits
        self.size: int | None = size

    async def pieces(self) -> AsyncGenerator[bytes, None]:
        while piece := await self._waits.disk(self._file.read, PIECE_BYTES):
            yield _checked(piece)

    async def rewind(self) -> bool:
        await self._waits.disk(self._file.seek, self._start)
        return True


class _Held:
    """A body for a stream that was buffered completely."""

    def __init__(self, pieces: Sequence[bytes]) -> None:
        self._pieces = pieces
        self.size: int | None = sum(map(len, pieces))

    async def pieces(self) -> AsyncGenerator[bytes, None]:
        for piece in self._pieces:
            yield piece

    async def rewind(self) -> bool:
        return True


class _Once:
    """A body for a stream that can be read only once. `first` holds the chunks that were already read."""

    def __init__(self, first: Sequence[bytes], rest: AsyncIterator[bytes]) -> None:
        self._first = list(first)
        self._rest = rest
        self._begun = False
        self.size: int | None = None

    async def pieces(self) -> AsyncGenerator[bytes, None]:
        self._begun = True
        while self._first:
            yield self._first.pop(0)
        async for piece in self._rest:
            yield piece

    async def rewind(self) -> bool:
        return not self._begun


async def _of_file(file: Any, waits: Waits) -> Body:
    if hasattr(file, "seekable") and file.seekable():
        start = file.tell()
        size = await waits.disk(file.seek, 0, os.SEEK_END) - start
        await waits.disk(file.seek, start)
        return _File(file, start, size, waits)

    async def read() -> AsyncIterator[bytes]:
        while piece := await waits.disk(file.read, PIECE_BYTES):
            yield piece

    return await _of_stream(_whole_pieces(read()))


async def _of_stream(pieces: AsyncIterator[bytes]) -> Body:
    first: list[bytes] = []
    while len(first) < HELD_PIECES:
        piece = await anext(pieces, None)
        if piece is None:
            return _Held(first)
        first.append(piece)
    return _Once(first, pieces)


async def _from_iterable(content: Iterable[bytes]) -> AsyncIterator[bytes]:
    for chunk in content:
        yield chunk


async def _whole_pieces(chunks: AsyncIterable[bytes]) -> AsyncIterator[bytes]:
    """Regroup the chunks into pieces of `PIECE_BYTES`. The last one may be shorter, but is never empty."""
    held = bytearray()
    async for chunk in chunks:
        held += _checked(chunk)
        while len(held) >= PIECE_BYTES:
            yield bytes(held[:PIECE_BYTES])
            del held[:PIECE_BYTES]
    if held:
        yield bytes(held)


def _checked(chunk: bytes) -> bytes:
    if not isinstance(chunk, bytes | bytearray | memoryview):
        raise TypeError(f"the body yields {type(chunk).__name__}, not bytes; open files with 'rb'")
    return chunk
