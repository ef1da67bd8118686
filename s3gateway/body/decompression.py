"""Detects a body's compression from its first bytes and decompresses it in bounded pieces."""

from __future__ import annotations

import asyncio
import bz2
import zlib
from typing import Final

from s3gateway.http.errors import S3Error
from s3gateway.http.stream import PieceSource

PIECE_BYTES: Final = 256 * 1024
"""The maximum output of one decompression step, regardless of the compression ratio."""

STEP_BYTES: Final = 32 * 1024
"""The maximum input of one decompression step. It limits the data that is copied after the end of a stream."""

MAX_STREAMS: Final = 65_536
"""The maximum number of concatenated streams. pbzip2 writes one per 900 KB, and empty streams waste CPU time."""

_MAGIC_BYTES: Final = 4
_UNSUPPORTED_FORMATS: Final = {
    b"\x28\xb5\x2f\xfd": "zstd",
    b"\x04\x22\x4d\x18": "lz4",
    b"\xff\x06\x00\x00": "S2 or Snappy",
    b"\xfd7zX": "xz",
    b"PK\x03\x04": "zip",
}


class _Gzip:
    """A gzip decompressor with the interface of `bz2.BZ2Decompressor`."""

    def __init__(self) -> None:
        self._inner = zlib.decompressobj(zlib.MAX_WBITS | 16)
        self._full = False

    @property
    def eof(self) -> bool:
        return self._inner.eof

    @property
    def unused_data(self) -> bytes:
        return self._inner.unused_data

    @property
    def needs_input(self) -> bool:
        return not (self._inner.unconsumed_tail or self._full or self._inner.eof)

    def decompress(self, data: bytes, max_length: int) -> bytes:
        plain = self._inner.decompress(self._inner.unconsumed_tail + data, max_length)
        self._full = len(plain) == max_length
        return plain


class DecompressingSource:
    """A `PieceSource` that decompresses gzip or bzip2 and passes plain data through.

    Raises InvalidRequest for unsupported or damaged input, and EntityTooLarge if the output exceeds `max_bytes`.
    """

    def __init__(self, source: PieceSource, max_bytes: int) -> None:
        self._source = source
        self._max_bytes = max_bytes
        self._rest = b""
        """The input left over after the end of a compressed stream."""
        self._head = memoryview(b"")
        self._streams = 0
        self._kind: type[_Gzip] | type[bz2.BZ2Decompressor] | None = None
        self._decompressor: _Gzip | bz2.BZ2Decompressor | None = None
        self._started = False
        self._unpacked_bytes = 0

    @property
    def has_large_state(self) -> bool:
        """Whether the decompressor needs megabytes of memory between reads, as that of bzip2 does."""
        return self._kind is bz2.BZ2Decompressor

    async def read(self) -> bytes:
        if not self._started:
            await self._detect_format()
        plain = await self._read_plain() if self._kind is None else await self._decompress()
        self._unpacked_bytes += len(plain)
        if self._unpacked_bytes > self._max_bytes:
            raise S3Error(
                "EntityTooLarge",
                f"The archive unpacks to more than {self._max_bytes} bytes. Split it into several.",
                fields={"MaxSizeAllowed": str(self._max_bytes)},
            )
        return plain

    async def _detect_format(self) -> None:
        self._started = True
        head = b""
        while len(head) < _MAGIC_BYTES and (piece := await self._source.read()):
            head += piece
        self._head = memoryview(head)
        magic = head[:_MAGIC_BYTES]
        if magic.startswith(b"\x1f\x8b"):
            self._kind = _Gzip
        elif magic.startswith(b"BZh"):
            self._kind = bz2.BZ2Decompressor
        elif magic in _UNSUPPORTED_FORMATS:
            raise S3Error(
                "InvalidRequest",
                f"The archive is compressed with {_UNSUPPORTED_FORMATS[magic]}. Send it plain, "
                "or packed with gzip or bzip2.",
            )

    async def _read_plain(self) -> bytes:
        head, self._head = self._head, memoryview(b"")
        return bytes(head) if head else await self._source.read()

    async def _read_compressed(self) -> bytes:
        if self._rest:
            rest, self._rest = self._rest, b""
            return rest
        if not self._head:
            self._head = memoryview(await self._source.read())
        step, self._head = self._head[:STEP_BYTES], self._head[STEP_BYTES:] or memoryview(b"")
        return bytes(step)

    async def _decompress(self) -> bytes:
        plain = b""
        while not plain:
            decompressor, data = self._decompressor, b""
            if decompressor is None or decompressor.needs_input:
                data = await self._read_compressed()
                if not data:
                    if decompressor is None:
                        return b""
                    raise S3Error("IncompleteBody", "The compressed archive ends in the middle.")
            if decompressor is None:
                if not data.strip(b"\0"):  # padding after the last stream
                    continue
                decompressor = self._next_stream()
            try:
                plain = await asyncio.to_thread(decompressor.decompress, data, PIECE_BYTES)
            except zlib.error, OSError, ValueError:
                raise S3Error("InvalidRequest", "The compressed archive is damaged.") from None
            if decompressor.eof:
                self._rest, self._decompressor = decompressor.unused_data, None
        return plain

    def _next_stream(self) -> _Gzip | bz2.BZ2Decompressor:
        """Create the decompressor for the next stream. Tools such as pbzip2 concatenate several streams."""
        assert self._kind is not None
        self._streams += 1
        if self._streams > MAX_STREAMS:
            raise S3Error("InvalidRequest", f"The archive has more than {MAX_STREAMS} compressed streams.")
        self._decompressor = self._kind()
        return self._decompressor
