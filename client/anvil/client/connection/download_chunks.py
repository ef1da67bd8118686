"""Decodes download messages without copying their data.

protobuf would copy the data into the message, and again on every access to the field.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from anvil.client import protocol as pb

ZERO_COPY_MIN_BYTES: Final = 16 * 1024
"""The message size below which copying is cheaper than zero-copy decoding."""
_OBJECT_KEY: Final = b"\x0a"
_DATA_KEY: Final = b"\x12"
_LENGTH_BYTES: Final = 4


class DownloadChunk(NamedTuple):
    """A decoded download message. `rest` holds the other fields, and its own `data` must be ignored."""

    rest: pb.GetObjectResponse
    data: memoryview


def decode_chunk(message: bytes) -> DownloadChunk:
    """Decode a `GetObjectResponse`. Raises `DecodeError` if it is malformed.

    Any field layout other than an optional `object` followed by `data` is left to protobuf.
    """
    if len(message) >= ZERO_COPY_MIN_BYTES:
        begin = _field_bounds(message, 0)[1] if message.startswith(_OBJECT_KEY) else 0
        if message.startswith(_DATA_KEY, begin):
            start, end = _field_bounds(message, begin)
            if end == len(message):
                return DownloadChunk(pb.GetObjectResponse.FromString(message[:begin]), memoryview(message)[start:])
    whole = pb.GetObjectResponse.FromString(message)
    return DownloadChunk(whole, memoryview(whole.data))


def _field_bounds(message: bytes, key_at: int) -> tuple[int, int]:
    """Return the start and end of a length-delimited field's value, or offsets past the message if it is unreadable."""
    size = 0
    for count, octet in enumerate(message[key_at + 1 : key_at + 1 + _LENGTH_BYTES]):
        size |= (octet & 0x7F) << 7 * count
        if octet < 0x80:
            start = key_at + count + 2
            return start, start + size
    return len(message) + 1, len(message) + 1
