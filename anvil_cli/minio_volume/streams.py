"""Helpers for byte streams that arrive in blocks of any size."""

from __future__ import annotations

from collections.abc import Iterable, Iterator


class BlockStream:
    def __init__(self, blocks: Iterable[bytes]) -> None:
        self._blocks = iter(blocks)
        self._block = b""
        self._position = 0

    def read(self, count: int) -> bytes:
        """Return the next `count` bytes, or fewer at the end."""
        pieces = []
        while count:
            if self._position == len(self._block):
                if (block := next(self._blocks, None)) is None:
                    break
                self._block, self._position = block, 0
            pieces.append(self._block[self._position : self._position + count])
            self._position += len(pieces[-1])
            count -= len(pieces[-1])
        return b"".join(pieces)


def skip_bytes(blocks: Iterable[bytes], count: int) -> Iterator[bytes]:
    for block in blocks:
        if count < len(block):
            yield block[count:]
        count = max(0, count - len(block))


def split_varint(data: bytes) -> tuple[int, bytes]:
    """Return the unsigned number at the start of the data, and the rest. Raises ValueError."""
    value = 0
    for index, byte in enumerate(data[:10]):
        value |= (byte & 0x7F) << 7 * index
        if byte < 0x80:
            return value, data[index + 1 :]
    raise ValueError("The number does not end.")
