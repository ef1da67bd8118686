"""A fast HPACK decoder (RFC 7541) that reuses the tables and exceptions of `hpack`.

Every signed request has a different Huffman-coded Authorization header. `hpack` decodes it nibble by nibble in about
100 us, a third of the cost of a small HTTP/2 request. This decoder's state machine consumes whole bytes. The tests
check that both decoders return the same result, or both fail, for any input.
"""

from __future__ import annotations

from hpack.exceptions import HPACKDecodingError, OversizedHeaderListError
from hpack.hpack import Decoder
from hpack.huffman_constants import REQUEST_CODES, REQUEST_CODES_LENGTH

ENTRY_OVERHEAD_BYTES = 32
"""The size that RFC 7541 adds to the name and value of each entry."""
_EOS = 256
_MAX_INTEGER_SHIFT = 21
"""The shift that limits an encoded integer to five octets, which is enough for any header."""

_Row = list[tuple[int, bytes] | None]


class OverlongInteger(HPACKDecodingError):
    """An encoded integer exceeds five octets.

    The RFC allows such zero padding, but clients do not use it and it could be abused to waste CPU time.
    """


class _Huffman:
    """A table-driven Huffman decoder whose states are the inner nodes of the code tree.

    A state's row maps each input byte to the next state and the output. Rows are built lazily, because a client uses
    only a few dozen of the 256 states.
    """

    def __init__(self) -> None:
        self._children: list[list[int]] = [[0, 0]]
        """The children of each inner node. A positive value is an inner node; a negative one is the symbol -value-1."""
        for symbol, (code, length) in enumerate(zip(REQUEST_CODES, REQUEST_CODES_LENGTH, strict=True)):
            node = 0
            for bit in range(length - 1, 0, -1):
                branch = code >> bit & 1
                if not self._children[node][branch]:
                    self._children.append([0, 0])
                    self._children[node][branch] = len(self._children) - 1
                node = self._children[node][branch]
            self._children[node][code & 1] = -symbol - 1
        self._rows: list[_Row | None] = [None] * len(self._children)
        self._may_end = [False] * len(self._children)
        node = 0
        for _ in range(8):  # Padding is a prefix of EOS: up to 7 bits, all ones.
            self._may_end[node] = True
            node = self._children[node][1]

    def _build_row(self, state: int) -> _Row:
        row: _Row = []
        for byte in range(256):
            node, emitted = state, bytearray()
            for bit in range(7, -1, -1):
                node = self._children[node][byte >> bit & 1]
                if node < 0:
                    if node == -_EOS - 1:
                        break
                    emitted.append(-node - 1)
                    node = 0
            row.append(None if node < 0 else (node, bytes(emitted)))
        self._rows[state] = row
        return row

    def decode(self, data: bytes) -> bytes:
        rows, state = self._rows, 0
        parts: list[bytes] = []
        for byte in data:
            step = (rows[state] or self._build_row(state))[byte]
            if step is None:
                raise HPACKDecodingError("EOS inside a Huffman string")
            state, emitted = step
            parts.append(emitted)
        if not self._may_end[state]:
            raise HPACKDecodingError("a Huffman string ends inside a symbol")
        return b"".join(parts)


_huffman_decode = _Huffman().decode


def _integer(data: bytes, position: int, mask: int) -> tuple[int, int]:
    """Decode the integer at `position`, whose prefix bits are `mask`. Return its value and the next position."""
    value = data[position] & mask
    position += 1
    if value < mask:
        return value, position
    for shift in range(0, _MAX_INTEGER_SHIFT + 1, 7):
        octet = data[position]
        position += 1
        value += (octet & 0x7F) << shift
        if octet < 0x80:
            return value, position
    raise OverlongInteger("an integer of more than five octets")


def _string(data: bytes, position: int) -> tuple[bytes, int]:
    coded = data[position] & 0x80
    length, position = _integer(data, position, 0x7F)
    end = position + length
    if end > len(data):
        raise HPACKDecodingError("a string runs over the end of the header block")
    value = data[position:end]
    return (_huffman_decode(value) if coded else value), end


class HeaderDecoder(Decoder):
    """A replacement for `hpack.Decoder` that returns headers as plain pairs of bytes."""

    list_bytes = 0
    """The size of the last decoded header list, as SETTINGS_MAX_HEADER_LIST_SIZE counts it."""

    def decode(self, data: bytes, raw: bool = True) -> list[tuple[bytes, bytes]]:  # type: ignore[override]
        try:
            return self._decode(data)
        except IndexError as error:
            raise HPACKDecodingError("the header block is truncated") from error

    def _decode(self, data: bytes) -> list[tuple[bytes, bytes]]:
        table = self.header_table
        headers: list[tuple[bytes, bytes]] = []
        left_bytes = self.max_header_list_size
        position, end = 0, len(data)
        while position < end:
            first = data[position]
            if first & 0x80:
                index, position = _integer(data, position, 0x7F)
                header = table.get_by_index(index)
            elif first & 0xE0 == 0x20:
                if headers:
                    raise HPACKDecodingError("a table size update inside a header block")
                size, position = _integer(data, position, 0x1F)
                if size > self.max_allowed_table_size:
                    raise HPACKDecodingError(f"a table of {size} bytes is larger than allowed")
                self.header_table_size = size
                continue
            else:
                index, position = _integer(data, position, 0x3F if first & 0x40 else 0x0F)
                if index:
                    name = table.get_by_index(index)[0]
                else:
                    name, position = _string(data, position)
                value, position = _string(data, position)
                header = (name, value)
                if first & 0x40:
                    table.add(name, value)
            headers.append(header)
            left_bytes -= len(header[0]) + len(header[1]) + ENTRY_OVERHEAD_BYTES
            if left_bytes < 0:
                raise OversizedHeaderListError(f"a header list of more than {self.max_header_list_size} bytes")
        self._assert_valid_table_size()
        self.list_bytes = self.max_header_list_size - left_bytes
        return headers
