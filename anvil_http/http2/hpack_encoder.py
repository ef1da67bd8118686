"""An HPACK encoder (RFC 7541) that uses neither the dynamic table nor Huffman coding.

Response headers are few, short and mostly unique (ETag, request id, date). The encoder of `hpack` spends about 5 us per
header on Huffman coding and a linear table search. This one takes well under 1 us, and sends about 150 more bytes.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache
from typing import Final

from hpack.table import HeaderTable

_NO_TABLE = b"\x20"
"""The dynamic table size update to 0 that begins the first header block (RFC 7541, 4.2)."""


_SHORT: Final = [bytes((count,)) for count in range(0x7F)]
_COMMON_FIELDS: Final = ((b"content-type", b"application/grpc"), (b"grpc-status", b"0"))
"""Common response fields that are not in the static table, and are encoded in advance."""


def _length(count: int) -> bytes:
    """Encode a string length as an integer with a 7-bit prefix and the Huffman bit cleared."""
    if count < len(_SHORT):
        return _SHORT[count]
    count -= 0x7F
    octets = bytearray((0x7F,))
    while count >= 0x80:
        octets.append(count & 0x7F | 0x80)
        count >>= 7
    octets.append(count)
    return bytes(octets)


@lru_cache(256)
def _new_name(name: bytes) -> bytes:
    return b"\x00" + _length(len(name)) + name


def _static_prefixes() -> tuple[dict[bytes, bytes], dict[tuple[bytes, bytes], bytes]]:
    names: dict[bytes, bytes] = {}
    pairs: dict[tuple[bytes, bytes], bytes] = {}
    for index, (name, value) in enumerate(HeaderTable.STATIC_TABLE, start=1):
        names.setdefault(name, bytes((index,)) if index < 0x0F else bytes((0x0F, index - 0x0F)))
        if value:
            pairs[name, value] = bytes((0x80 | index,))
    for name, value in _COMMON_FIELDS:
        pairs[name, value] = (names.get(name) or _new_name(name)) + _length(len(value)) + value
    return names, pairs


_NAMES, _PAIRS = _static_prefixes()


def encode_literals(headers: Iterable[tuple[bytes, bytes]]) -> bytes:
    """Encode headers without reference to the dynamic table, so that the result is valid in any header block."""
    parts: list[bytes] = []
    for name, value in headers:
        indexed = _PAIRS.get((name, value))
        if indexed is not None:
            parts.append(indexed)
            continue
        parts.append(_NAMES.get(name) or _new_name(name))
        parts.append(_length(len(value)))
        parts.append(value)
    return b"".join(parts)


class LiteralEncoder:
    """The header encoder of one connection, with the interface of `hpack.Encoder`."""

    def __init__(self) -> None:
        self.header_table_size = 0
        """The table size, for compatibility with `hpack.Encoder`.

        It has no effect, because the table is always empty.
        """
        self._announced = False

    def encode(self, headers: Iterable[tuple[bytes, bytes]] | bytes, huffman: bool = False) -> bytes:
        """Return the header block for `headers`, which may already be encoded with `encode_literals`."""
        block = headers if isinstance(headers, bytes) else encode_literals(headers)
        if self._announced:
            return block
        self._announced = True
        return _NO_TABLE + block
