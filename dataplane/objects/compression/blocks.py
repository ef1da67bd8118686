"""The format of compressed bodies.

A body is split into blocks of `BLOCK_BYTES`, and each is stored as a header and a payload. The header has the length of
the payload and an XXH3-64 of the original bytes, seeded with the block's number. The payload is one Zstandard frame, or
the original bytes if it has their length. A body of several blocks ends with an index of their end offsets.

The size of the original is known from the metadata, so no stored value decides how much memory is allocated.

The index is in the blob, because in its row it would add up to 40 KiB for each part to lookups and scans. Zstandard's
negative levels were at most 40 % faster than level 1, and their output was 25 to 55 % larger.
"""

from __future__ import annotations

import struct
import threading
from collections.abc import Iterator
from typing import Final

import xxhash
import zstandard

from dataplane.runtime.piece_buffer import Piece, PieceBuffer

BLOCK_BYTES: Final = 1 << 20
"""This is part of the format. An inline or packed body is never larger, and is therefore a single block."""
HEADER: Final = struct.Struct(">IQ")
INDEX_ENTRY: Final = struct.Struct(">Q")
LEVEL: Final = 1
MIN_BODY_BYTES: Final = 4096
MIN_SAVING_PERCENT: Final = 10
_SAMPLES: Final = 4
_SAMPLE_BYTES: Final = 8192


class DamagedBlockError(Exception):
    """Compressed data does not decode to the bytes that were written."""


class _Contexts(threading.local):
    def __init__(self) -> None:
        self.compressor = zstandard.ZstdCompressor(level=LEVEL)
        self.decompressor = zstandard.ZstdDecompressor(max_window_size=BLOCK_BYTES)


_contexts = _Contexts()


def block_count(size: int) -> int:
    return -(-size // BLOCK_BYTES)


def index_bytes(size: int) -> int:
    """Return the length of the index of a body whose original has this size."""
    return block_count(size) * INDEX_ENTRY.size if size > BLOCK_BYTES else 0


def may_shrink(data: bytes) -> bool:
    """Return False if a body's first block is too small, or if samples show that it is incompressible."""
    if len(data) <= 2 * _SAMPLES * _SAMPLE_BYTES:
        return len(data) >= MIN_BODY_BYTES
    step = (len(data) - _SAMPLE_BYTES) // (_SAMPLES - 1)
    sample = b"".join([data[number * step : number * step + _SAMPLE_BYTES] for number in range(_SAMPLES)])
    return len(_contexts.compressor.compress(sample)) < len(sample)


def encode_first_block(data: bytes) -> bytes | None:
    """Return the stored form of a body's first block, or None if the body is not worth compressing."""
    block = encode_block(data, 0)
    return block if len(block) * 100 <= len(data) * (100 - MIN_SAVING_PERCENT) else None


def encode_block(data: bytes, number: int, *, verbatim: bool = False) -> bytes:
    frame = data if verbatim else _contexts.compressor.compress(data)
    payload = frame if len(frame) < len(data) else data
    return HEADER.pack(len(payload), xxhash.xxh3_64_intdigest(data, number)) + payload


def decode_block(block: bytes, number: int, size: int) -> bytes:
    """Return the original bytes of one block of a body of `size` bytes. Raises `DamagedBlockError`."""
    expected = min(BLOCK_BYTES, size - number * BLOCK_BYTES)
    payload = memoryview(block)[HEADER.size :]
    if not payload or (header := HEADER.unpack_from(block))[0] != len(payload):
        raise DamagedBlockError(f"compressed block {number} has the wrong length")
    try:
        if len(payload) == expected:
            data = bytes(payload)
        elif expected > 0 and zstandard.frame_content_size(payload) == expected:
            data = _contexts.decompressor.decompress(payload, allow_extra_data=False)
        else:
            raise DamagedBlockError(f"compressed block {number} does not declare its {expected} bytes")
    except zstandard.ZstdError as error:
        raise DamagedBlockError(f"compressed block {number} cannot be decoded: {error}") from error
    if len(data) != expected or xxhash.xxh3_64_intdigest(data, number) != header[1]:
        raise DamagedBlockError(f"compressed block {number} does not match its checksum")
    return data


class BlockSplitter:
    """Finds the blocks with the given numbers in a stream that begins with the first of them."""

    def __init__(self, numbers: range) -> None:
        self.rest = PieceBuffer()
        self._number, self._stop = numbers.start, numbers.stop
        self._header = b""

    @property
    def is_complete(self) -> bool:
        return self._number >= self._stop

    def split(self, piece: Piece) -> Iterator[tuple[int, bytes]]:
        """Yield each block that the piece completes, after its number. Raises `DamagedBlockError`."""
        self.rest.add(piece)
        while not self.is_complete and (self._header or self.rest.size >= HEADER.size):
            self._header = self._header or self.rest.pop(HEADER.size)
            length, _ = HEADER.unpack(self._header)
            if length > BLOCK_BYTES:
                raise DamagedBlockError(f"compressed block {self._number} claims a length of {length} bytes")
            if self.rest.size < length:
                return
            header, self._header = self._header, b""
            self._number += 1
            yield self._number - 1, header + self.rest.pop(length)

    def finish(self) -> None:
        if not self.is_complete:
            raise DamagedBlockError(f"compressed block {self._number} is incomplete")
