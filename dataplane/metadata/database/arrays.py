"""Encodes the columns of a batch as binary PostgreSQL arrays with fixed types.

psycopg infers an array's type from its elements (smallint[], bigint[], or text[] if all are NULL), so a statement would
be prepared once for every combination. Sending bytea as text also costs four times the CPU. With these wrappers, the
class determines the type.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, ClassVar
from uuid import UUID

from psycopg.adapt import AdaptersMap, Buffer, Dumper
from psycopg.pq import Format
from psycopg.types.numeric import Int8BinaryDumper, Int8Dumper

_HEADER = struct.Struct("!iiIii")
_SINGLE_HEADER = struct.Struct("!iiIiii")
"""The header of a single-element array, followed by the length of the element."""
_EMPTY = struct.Struct("!iiI")
_LENGTH = struct.Struct("!i")
_NULL = b"\xff\xff\xff\xff"

_BOOL, _BYTEA, _INT8, _TEXT, _TIMESTAMPTZ, _UUID = 16, 17, 20, 25, 1184, 2950
_PG_EPOCH = datetime(2000, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)


def _uuid_bytes(value: UUID) -> bytes:
    return value.bytes


_pack_int8 = struct.Struct("!q").pack


def _time_bytes(value: datetime) -> bytes:
    return _pack_int8((value - _PG_EPOCH) // _MICROSECOND)


_ENCODE: dict[int, Callable[[Any], bytes]] = {
    _BOOL: struct.Struct("!?").pack,
    _BYTEA: bytes,
    _INT8: _pack_int8,
    _TEXT: str.encode,
    _TIMESTAMPTZ: _time_bytes,
    _UUID: _uuid_bytes,
}

_SINGLE_NULL = {oid: _SINGLE_HEADER.pack(1, 1, oid, 1, 1, -1) for oid in _ENCODE}


class PgArray:
    """A one-dimensional array. Elements may be None."""

    __slots__ = ("values",)

    element_oid: ClassVar[int]
    array_oid: ClassVar[int]

    def __init__(self, values: Sequence[Any]) -> None:
        self.values = values

    def dump(self) -> bytes:
        values = self.values
        count = len(values)
        if count == 1:  # This is the common case unless the node is saturated.
            value = values[0]
            if value is None:
                return _SINGLE_NULL[self.element_oid]
            data = _ENCODE[self.element_oid](value)
            return _SINGLE_HEADER.pack(1, 1, self.element_oid, 1, 1, len(data)) + data
        if not count:
            return _EMPTY.pack(0, 0, self.element_oid)
        pieces = [_HEADER.pack(1, 1, self.element_oid, count, 1)]
        encode, length = _ENCODE[self.element_oid], _LENGTH.pack
        for value in values:
            if value is None:
                pieces.append(_NULL)
            else:
                data = encode(value)
                pieces.append(length(len(data)))
                pieces.append(data)
        return b"".join(pieces)


class Int8Array(PgArray):
    __slots__ = ()
    element_oid, array_oid = _INT8, 1016


class TextArray(PgArray):
    """A text[] array. It also carries types that PostgreSQL casts from text, such as jsonb and smallint[]."""

    __slots__ = ()
    element_oid, array_oid = _TEXT, 1009


class ByteaArray(PgArray):
    __slots__ = ()
    element_oid, array_oid = _BYTEA, 1001


class BoolArray(PgArray):
    __slots__ = ()
    element_oid, array_oid = _BOOL, 1000


class TimeArray(PgArray):
    """A timestamptz[] array of timezone-aware datetimes."""

    __slots__ = ()
    element_oid, array_oid = _TIMESTAMPTZ, 1185


class UuidArray(PgArray):
    __slots__ = ()
    element_oid, array_oid = _UUID, 2951


class _PgArrayDumper(Dumper):
    format = Format.BINARY

    def dump(self, obj: PgArray) -> Buffer:
        return obj.dump()


def register_types(adapters: AdaptersMap) -> None:
    """Register dumpers for the `PgArray` classes, and ones that send every int as bigint, also in a list."""
    for kind in (Int8Array, TextArray, ByteaArray, BoolArray, TimeArray, UuidArray):
        dumper = type(f"{kind.__name__}Dumper", (_PgArrayDumper,), {"oid": kind.array_oid})
        adapters.register_dumper(kind, dumper)
    # Lists use the text dumper. With the default one, a statement would keep the integer width of its first list.
    adapters.register_dumper(int, Int8Dumper)
    adapters.register_dumper(int, Int8BinaryDumper)
