"""Messages that end in many bytes, which are sent from where they are instead of being copied into the message.

protobuf copies them twice, once into its message and once out of it. Must not know single messages.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import Any, NamedTuple

_BYTES = 2
"""protobuf's wire type of what has a length before it."""
LONG_BYTES = 16 * 1024
"""Less is copied: that costs less than bytes that leave by themselves."""
_HEADER_KEY = 1 << 3 | _BYTES
_DATA_KEY = 2 << 3 | _BYTES
_VARINT_BYTES = 5
_FIELDS = {"header": 1, "data": 2, "last": 3}
_ENDS = (b"", b"\x18\x01")
"""What follows data: nothing, or `last`."""
_END_BYTES = 2
Message = bytes | memoryview | tuple[memoryview, ...]
"""As it came, perhaps in several pieces."""
_TAKES_PIECES = "takes_pieces"


class LongMessage(NamedTuple):
    """The bytes of one message. `data` must not change any more."""

    head: bytes
    data: bytes | memoryview


def long_message(rest: bytes, field: int, data: bytes | memoryview) -> LongMessage:
    """`rest`: the other fields, serialized; `field`: the number of the one that has `data`, below 16."""
    return LongMessage(rest + _key_and_length(field, len(data)), data)


@lru_cache(64)
def _key_and_length(field: int, count: int) -> bytes:
    """Most long messages have the same."""
    octets = bytearray((field << 3 | _BYTES,))
    while count >= 0x80:
        octets.append(count & 0x7F | 0x80)
        count >>= 7
    octets.append(count)
    return bytes(octets)


class LongPiece(NamedTuple):
    """A message with many bytes of `data`, and perhaps `header` before and `last` behind them, read without copies."""

    parts: tuple[memoryview, ...]
    """Of `data`, in order."""
    last: bool
    header: Any = None

    @property
    def data(self) -> bytes | memoryview:
        return self.parts[0] if len(self.parts) == 1 else b"".join(self.parts)

    def HasField(self, _name: str) -> bool:
        return self.header is not None


def parts_of(message: Any) -> Sequence[Any]:
    """Of the data of a message, whichever way it was read."""
    return message.parts if isinstance(message, LongPiece) else (message.data,)


def takes_pieces(decode: Callable[..., Any] | None) -> bool:
    """Whether a message may be given to it as the pieces that it came in."""
    return bool(getattr(decode, _TAKES_PIECES, False))


def deserializer_of(decode: Callable[[Message], Any] | None) -> Callable[[Message], Any] | None:
    """One that gives a `LongPiece` for a long message of those that bodies come in."""
    fields = getattr(getattr(getattr(decode, "__self__", None), "DESCRIPTOR", None), "fields", ())
    if decode is None or {field.name: field.number for field in fields} != _FIELDS:
        return decode

    def decode_any(message: Message) -> Any:
        if isinstance(message, tuple):
            return _read_piece(message, decode) or decode(b"".join(message))
        return (_read_piece((memoryview(message),), decode) if len(message) >= LONG_BYTES else None) or decode(message)

    setattr(decode_any, _TAKES_PIECES, True)
    return decode_any


def _read_piece(pieces: tuple[memoryview, ...], decode: Callable[[Message], Any]) -> LongPiece | None:
    """None: it is for protobuf."""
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
    behind = sum(map(len, pieces)) - end
    if start > len(view) or not 0 <= behind <= min(_END_BYTES, len(pieces[-1])):
        return None
    if bytes(pieces[-1][len(pieces[-1]) - behind :]) not in _ENDS:
        return None
    parts = [view[start:], *pieces[1:]]
    parts[-1] = parts[-1][: len(parts[-1]) - behind]
    return LongPiece(tuple(parts), behind > 0, header)


def _length_delimited(view: memoryview, place: int) -> tuple[int, int]:
    """Where the value of the field at `place` begins and ends; the end may be behind that of the message."""
    size, shift, place = 0, 0, place + 1
    last = min(place + _VARINT_BYTES, len(view)) - 1
    while view[place] >= 0x80 and place < last:
        size |= (view[place] & 0x7F) << shift
        shift, place = shift + 7, place + 1
    size |= view[place] << shift
    return place + 1, place + 1 + size


def serializer_of(serialize: Callable[[Any], bytes] | None) -> Callable[[Any], bytes] | None:
    """One that also takes a `LongMessage`, for servers that want a message in one piece."""
    if serialize is None:
        return None

    def serialize_any(message: Any) -> bytes:
        return b"".join(message) if isinstance(message, LongMessage) else serialize(message)

    return serialize_any
