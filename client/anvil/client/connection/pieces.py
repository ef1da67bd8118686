"""The messages of a download, read without a copy of their data. Pure.

protobuf copies data into its message, and out of it each time that it is asked for.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from anvil.client import protocol as pb

LONG_BYTES: Final = 16 * 1024
"""Less costs less to copy."""
_OBJECT_KEY: Final = b"\x0a"
_DATA_KEY: Final = b"\x12"
_LENGTH_BYTES: Final = 4


class Piece(NamedTuple):
    """`rest`: the message, whose own `data` does not count."""

    rest: pb.GetObjectResponse
    data: memoryview


def read_piece(message: bytes) -> Piece:
    """Raises `DecodeError`. A message of another shape than `object`, then `data`, is left to protobuf."""
    if len(message) >= LONG_BYTES:
        begin = _value(message, 0)[1] if message.startswith(_OBJECT_KEY) else 0
        if message.startswith(_DATA_KEY, begin):
            start, end = _value(message, begin)
            if end == len(message):
                return Piece(pb.GetObjectResponse.FromString(message[:begin]), memoryview(message)[start:])
    whole = pb.GetObjectResponse.FromString(message)
    return Piece(whole, memoryview(whole.data))


def _value(message: bytes, key_at: int) -> tuple[int, int]:
    """Where the value of a field with a length begins and ends; behind the message where that cannot be read."""
    size = 0
    for count, octet in enumerate(message[key_at + 1 : key_at + 1 + _LENGTH_BYTES]):
        size |= (octet & 0x7F) << 7 * count
        if octet < 0x80:
            start = key_at + count + 2
            return start, start + size
    return len(message) + 1, len(message) + 1
