"""Zero-copy encoding and decoding of protobuf messages that end in a large bytes field.

protobuf itself copies such data twice, once into the message and once out of it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import Any, NamedTuple

_BYTES = 2
"""The protobuf wire type of length-delimited fields."""
ZERO_COPY_MIN_BYTES = 16 * 1024
"""The minimum data size for zero-copy handling. Copying less is cheaper than sending it separately."""
_HEADER_KEY = 1 << 3 | _BYTES
_DATA_KEY = 2 << 3 | _BYTES
_VARINT_BYTES = 5
_FIELDS = {"header": 1, "data": 2, "last": 3}
_ENDS = (b"", b"\x18\x01")
"""The byte sequences that may follow the data field: nothing, or `last` set to true."""
_END_BYTES = 2
_MAX_SPLIT_BYTES = 1 << 20
"""The most data that a valid message has. Larger ones stay whole, so that they are still rejected."""
RawMessage = bytes | memoryview | tuple[memoryview, ...]
"""A serialized message as it was received, possibly in several buffers."""
_TAKES_PIECES = "takes_pieces"


class ZeroCopyMessage(NamedTuple):
    """A serialized message, split into its final field's value (`data`) and all preceding bytes (`head`).

    `data` is not copied and must not be modified afterwards.
    """

    head: bytes
    data: bytes | memoryview


def zero_copy_message(rest: bytes, field: int, data: bytes | memoryview) -> ZeroCopyMessage:
    """Build a message from the serialized fields `rest` and `data` in field number `field`, which must be below 16."""
    return ZeroCopyMessage(rest + _key_and_length(field, len(data)), data)


@lru_cache(64)
def _key_and_length(field: int, count: int) -> bytes:
    """Encode the tag and length of a bytes field. The result is cached, because most large messages share it."""
    octets = bytearray((field << 3 | _BYTES,))
    while count >= 0x80:
        octets.append(count & 0x7F | 0x80)
        count >>= 7
    octets.append(count)
    return bytes(octets)


class ZeroCopyChunk(NamedTuple):
    """A body message with a large `data` field and optional `header` and `last` fields, decoded without copying."""

    parts: tuple[memoryview, ...]
    """The buffers that make up `data`, in order."""
    last: bool
    header: Any = None

    @property
    def data(self) -> bytes | memoryview:
        return self.parts[0] if len(self.parts) == 1 else b"".join(self.parts)

    def HasField(self, _name: str) -> bool:
        return self.header is not None


def data_buffers(message: Any) -> Sequence[Any]:
    """Return the data buffers of a message, which may be a `ZeroCopyChunk` or a protobuf message."""
    return message.parts if isinstance(message, ZeroCopyChunk) else (message.data,)


def accepts_buffers(decode: Callable[..., Any] | None) -> bool:
    """Return whether the decoder accepts a message as a tuple of the buffers in which it arrived."""
    return bool(getattr(decode, _TAKES_PIECES, False))


def wrap_deserializer(decode: Callable[[RawMessage], Any] | None) -> Callable[[RawMessage], Any] | None:
    """Wrap a decoder of body messages to return a `ZeroCopyChunk` for large ones. Other decoders are unchanged."""
    fields = getattr(getattr(getattr(decode, "__self__", None), "DESCRIPTOR", None), "fields", ())
    if decode is None or {field.name: field.number for field in fields} != _FIELDS:
        return decode

    def decode_any(message: RawMessage) -> Any:
        if isinstance(message, tuple):
            return _read_piece(message, decode) or decode(b"".join(message))
        return (_read_piece((memoryview(message),), decode) if len(message) >= ZERO_COPY_MIN_BYTES else None) or decode(
            message
        )

    setattr(decode_any, _TAKES_PIECES, True)
    return decode_any


def _read_piece(pieces: tuple[memoryview, ...], decode: Callable[[RawMessage], Any]) -> ZeroCopyChunk | None:
    """Decode a body message without copying. Return None if its layout requires the protobuf decoder."""
    view, begin, header = pieces[0], 0, None
    if len(view) <= _VARINT_BYTES:
        return None
    if view[0] == _HEADER_KEY:
        _, begin = _length_delimited(view, 0)
        if begin + _VARINT_BYTES >= len(view):
            return None
        header = decode(bytes(view[:begin])).header
    if view[begin] != _DATA_KEY:
        return None
    start, end = _length_delimited(view, begin)
    trailing = sum(map(len, pieces)) - end
    if start > len(view) or not 0 <= trailing <= min(_END_BYTES, len(pieces[-1])):
        return None
    if bytes(pieces[-1][len(pieces[-1]) - trailing :]) not in _ENDS:
        return None
    parts = [view[start:], *pieces[1:]]
    parts[-1] = parts[-1][: len(parts[-1]) - trailing]
    return ZeroCopyChunk(tuple(parts), trailing > 0, header)


def split_body_message(received: bytes, length: int) -> tuple[bytes, bytes, int] | None:
    """Turn the `received` beginning of a body message of `length` bytes into a message of its own.

    Return that message, the bytes with which the rest must begin to be a message too, and the length of the latter.
    Return None unless the beginning ends inside the `data` field of a message with the usual layout.
    """
    view, begin = memoryview(received), 0
    if len(view) > _VARINT_BYTES and view[0] == _HEADER_KEY:
        _, begin = _length_delimited(view, 0)
    if begin + _VARINT_BYTES >= len(view) or view[begin] != _DATA_KEY:
        return None
    start, end = _length_delimited(view, begin)
    if end <= len(view) or length - end not in (0, _END_BYTES) or end - start > _MAX_SPLIT_BYTES:
        return None
    first = b"".join((view[:begin], _key_and_length(_FIELDS["data"], len(view) - start), view[start:]))
    rest = _key_and_length(_FIELDS["data"], end - len(view))
    return first, rest, len(rest) + length - len(view)


def _length_delimited(view: memoryview, offset: int) -> tuple[int, int]:
    """Return the start and end offsets of the value of the field at `offset`. The end may be beyond the buffer."""
    size, shift, offset = 0, 0, offset + 1
    last = min(offset + _VARINT_BYTES, len(view)) - 1
    while view[offset] >= 0x80 and offset < last:
        size |= (view[offset] & 0x7F) << shift
        shift, offset = shift + 7, offset + 1
    size |= view[offset] << shift
    return offset + 1, offset + 1 + size


def wrap_serializer(serialize: Callable[[Any], bytes] | None) -> Callable[[Any], bytes] | None:
    """Wrap a serializer to also accept a `ZeroCopyMessage`, for servers that need a message in a single buffer."""
    if serialize is None:
        return None

    def serialize_any(message: Any) -> bytes:
        return b"".join(message) if isinstance(message, ZeroCopyMessage) else serialize(message)

    return serialize_any
