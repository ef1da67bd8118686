"""Decompresses S2 streams, in which MinIO stores compressed objects.

S2 is Snappy's framing format with blocks of up to 4 MiB, and with an element that repeats the previous copy distance.
Each block has a CRC-32C of its content.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from awscrt.checksums import crc32c

from anvil_cli.minio_volume.errors import parsing, require
from anvil_cli.minio_volume.extension import NATIVE
from anvil_cli.minio_volume.streams import BlockStream, split_varint

MAX_BLOCK_BYTES: Final = 4 << 20
_COMPRESSED, _STORED, _FIRST_SKIPPABLE = 0x00, 0x01, 0x80
_REPEAT_BASES: Final = (8, 260, 65540)


def decompress(blocks: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the verified content of a stream. Raises `UnreadableData`."""
    stream = BlockStream(blocks)
    while header := stream.read(4):
        kind, length = header[0], int.from_bytes(header[1:], "little")
        chunk = stream.read(length)
        with parsing("its compressed data"):
            require(len(header) == 4 and len(chunk) == length)
            if kind >= _FIRST_SKIPPABLE:  # These are the stream's identifier, padding and an index.
                continue
            require(kind in (_COMPRESSED, _STORED))
            content = _expand(chunk[4:]) if kind == _COMPRESSED else chunk[4:]
            checksum = crc32c(content)
            require(chunk[:4] == (((checksum >> 15 | checksum << 17) + 0xA282EAD8) & 0xFFFFFFFF).to_bytes(4, "little"))
        yield content


def _expand(block: bytes) -> bytes:
    size, elements = split_varint(block)
    require(size <= MAX_BLOCK_BYTES)
    content = python_expand(elements, size) if NATIVE is None else NATIVE.expand_block(elements, size)
    if content is None:
        raise ValueError("The block is invalid.")
    return content


def python_expand(elements: bytes, size: int) -> bytes | None:
    """Return the `size` bytes that the literals and copies of a block produce, or None if it is invalid."""
    content, position, distance = bytearray(), 0, 0

    def number(count: int) -> int:
        nonlocal position
        position += count
        return int.from_bytes(elements[position - count : position], "little")

    while position < len(elements):
        field, kind = divmod(number(1), 4)
        length = field + 1
        if kind == 0:
            length = number(field - 59) + 1 if field >= 60 else length
            content += elements[position : position + length]
            position += length
            continue
        if kind > 1:
            distance = number(2 if kind == 2 else 4)
        else:
            high, field = divmod(field, 8)
            given, length = high << 8 | number(1), field + 4
            if not given and field >= 5:
                length = _REPEAT_BASES[field - 5] + number(field - 4)
            distance = given or distance
        if not 0 < distance <= len(content) or len(content) + length > size:
            return None
        start = len(content) - distance
        content += (content[start : start + length] * -(-length // distance))[:length]
    return bytes(content) if (position, len(content)) == (len(elements), size) else None
