"""Reads the entries of a streamed ustar, GNU or pax archive in bounded memory.

`tarfile` reads from a blocking file and loads extended headers of any size, so it only parses unusual header blocks
here. It takes 46 µs for a block, and `_COMMON_HEADER` takes 8 µs, which matters for archives of very small objects.

See "pax Interchange Format" in POSIX.1-2017 and "Basic Tar Format" in the GNU tar manual.
"""

from __future__ import annotations

import re
import tarfile
import zlib
from collections.abc import Mapping
from typing import Final, NamedTuple

from s3gateway.http.errors import S3Error
from s3gateway.http.stream import PieceSource

MAX_RECORDS_BYTES: Final = 64 * 1024
"""The maximum size of an extended header. A key needs up to 1,024 bytes, and metadata a few thousand."""

_BLOCK: Final = tarfile.BLOCKSIZE
_END: Final = bytes(_BLOCK)
_MAX_EXTENSIONS: Final = 16
"""The limit on extended headers before one entry. Archivers write at most two."""

_NUMBER: Final = rb"[0-7]{7}[\0 ]"
_COMMON_HEADER: Final = re.compile(
    rb"(?P<name>.{100})(?:%b){3}(?P<size>[0-7]{11})[\0 ][0-7]{11}[\0 ](?P<checksum>[0-7]{6})\0 (?P<kind>[0xg]).{172}"
    rb"(?:%b|\0{8}){2}(?P<prefix>.{155}).{12}" % (_NUMBER, _NUMBER),
    re.DOTALL,
)
"""Matches the usual form of file and pax headers. Others are parsed by `tarfile`."""
_HALF: Final = _BLOCK // 2

_FILES: Final = frozenset((tarfile.REGTYPE, tarfile.AREGTYPE, tarfile.CONTTYPE))
_SPECIAL_TYPES: Final = {
    tarfile.LNKTYPE: "a hard link",
    tarfile.SYMTYPE: "a symbolic link",
    tarfile.CHRTYPE: "a device",
    tarfile.BLKTYPE: "a device",
    tarfile.FIFOTYPE: "a named pipe",
}


class _Header(NamedTuple):
    name: str
    size: int
    type: bytes


class TarEntry(NamedTuple):
    name: str
    size: int
    folder: bool
    special: str
    """A description such as "a symbolic link" if the entry is neither a file nor a folder, otherwise ""."""
    records: Mapping[str, str]
    """The records from the entry's extended headers."""


class TarReader:
    """A streaming tar reader that acts as a `PieceSource` for its current entry.

    Call `next_entry()`, and then `read()` until it returns b"". Unread data is skipped. A malformed or truncated
    archive raises `S3Error` and sets `failed`, after which no more entries can be read.
    """

    def __init__(self, source: PieceSource) -> None:
        self._source = source
        self._piece = memoryview(b"")
        self._left = 0
        """The number of unread bytes in the current entry."""
        self._padding = 0
        self._global: dict[str, str] = {}
        self.failed = False

    async def next_entry(self) -> TarEntry | None:
        """Advance to the next entry and return it, or return None at the end of the archive."""
        while await self.read():
            pass
        await self._take(self._padding)
        self._padding = 0
        records, long_name = dict(self._global), ""
        for _ in range(_MAX_EXTENSIONS):
            info = await self._header()
            if info is None:
                return None
            if info.type in (tarfile.XHDTYPE, tarfile.SOLARIS_XHDTYPE, tarfile.XGLTYPE):
                found = self._parse_records(await self._extension(info))
                records |= found
                if info.type == tarfile.XGLTYPE:
                    self._global |= found
                    self._check_global_size(self._global)
            elif info.type == tarfile.GNUTYPE_LONGNAME:
                long_name = (await self._extension(info)).rstrip(b"\0").decode("utf-8", "surrogateescape")
            elif info.type == tarfile.GNUTYPE_LONGLINK:
                await self._extension(info)
            else:
                return self._entry(info, records, long_name)
        raise self._fail("an entry has too many extended headers")

    async def read(self) -> bytes:
        if not self._left:
            return b""
        if not self._piece:
            self._piece = await self._pull()
        piece, self._piece = self._piece[: self._left], self._piece[self._left :]
        self._left -= len(piece)
        return bytes(piece)

    async def rest(self) -> bytes:
        """Return all unread data of the current entry. Use this only for small entries."""
        count, self._left = self._left, 0
        return await self._take(count)

    def _entry(self, info: _Header, records: Mapping[str, str], long_name: str) -> TarEntry:
        name, size = records.get("path") or long_name or info.name, info.size
        special = _SPECIAL_TYPES.get(info.type, "")
        if info.type == tarfile.GNUTYPE_SPARSE or any(record.startswith("GNU.sparse.") for record in records):
            raise self._fail(f"{name!r} is a sparse file; write the archive without --sparse")
        if info.type not in _FILES and info.type != tarfile.DIRTYPE and not special:
            special = f"of the unknown type {info.type!r}"
        if "size" in records:
            text = records["size"]
            if not (text.isascii() and text.isdigit() and len(text) <= 18):
                raise self._fail(f"{name!r} has the size {text[:32]!r}")
            size = int(text)
        if size < 0:
            raise self._fail(f"{name!r} has a negative size")
        if info.type == tarfile.DIRTYPE or info.type in _SPECIAL_TYPES:
            size = 0  # Archivers record the size of a link's target but write no data.
        self._left, self._padding = size, -size % _BLOCK
        return TarEntry(name, size, info.type == tarfile.DIRTYPE, special, records)

    async def _header(self) -> _Header | None:
        block = await self._take(_BLOCK, may_end=True)
        if not block or block == _END:
            return None
        try:
            return _parse_common_header(block) or _parse_any_header(block)
        except tarfile.HeaderError, ValueError:
            raise self._fail("a header is malformed") from None

    async def _extension(self, info: _Header) -> bytes:
        if not 0 <= info.size <= MAX_RECORDS_BYTES:
            raise self._fail(f"an extended header has more than {MAX_RECORDS_BYTES} bytes")
        return (await self._take(info.size + -info.size % _BLOCK))[: info.size]

    def _parse_records(self, data: bytes) -> dict[str, str]:
        """Parse pax records of the form `<length> <name>=<value>\\n`. The length covers the whole record."""
        if (plain := _plain_records(data)) is not None:
            return plain
        records = {}
        position = 0
        while position < len(data) and data[position]:
            digits, blank, _ = data[position : position + 8].partition(b" ")
            end = position + int(digits) if blank and digits.isdigit() else 0
            record = data[position + len(digits) + 1 : end]
            name, equals, value = record[:-1].partition(b"=")
            if not equals or end > len(data) or record[-1:] != b"\n":
                raise self._fail("an extended header is malformed")
            try:
                records[name.decode()] = value.decode()
            except UnicodeDecodeError:
                raise self._fail("an extended header is not UTF-8") from None
            position = end
        return records

    def _check_global_size(self, records: Mapping[str, str]) -> None:
        if sum(len(name) + len(value) for name, value in records.items()) > MAX_RECORDS_BYTES:
            raise self._fail(f"global headers have more than {MAX_RECORDS_BYTES} bytes")

    async def _take(self, count: int, *, may_end: bool = False) -> bytes:
        """Read exactly `count` bytes. With `may_end`, return b"" if the input has already ended."""
        if count <= len(self._piece):
            whole, self._piece = self._piece[:count], self._piece[count:]
            return bytes(whole)
        taken = bytearray()
        while len(taken) < count:
            if not self._piece:
                self._piece = await self._pull(may_end=may_end and not taken)
                if not self._piece:
                    return b""
            missing = count - len(taken)
            taken += self._piece[:missing]
            self._piece = self._piece[missing:]
        return bytes(taken)

    async def _pull(self, *, may_end: bool = False) -> memoryview:
        self._piece = memoryview(b"")  # An empty slice would keep its whole buffer during the wait.
        self.failed = True  # This stays set if the source raises.
        piece = await self._source.read()
        self.failed = not piece and not may_end
        if self.failed:
            raise S3Error("IncompleteBody", "The tar archive ends in the middle of an entry.")
        return memoryview(piece)

    def _fail(self, what: str) -> S3Error:
        self.failed = True
        return S3Error("InvalidRequest", f"The body is not a tar archive that can be unpacked: {what}.")


def _parse_common_header(block: bytes) -> _Header | None:
    """Parse a header of the usual form, or return None if it needs the full parser."""
    found = _COMMON_HEADER.fullmatch(block)
    if found is None:
        return None
    name, size, checksum, kind, prefix = found.groups()
    # For so few bytes, the low half of Adler-32 gives their exact sum. The checksum field counts as spaces.
    total = (zlib.adler32(block[:_HALF]) & 0xFFFF) + (zlib.adler32(block[_HALF:]) & 0xFFFF) - 2
    if total - sum(block[148:156]) + 8 * ord(" ") != int(checksum, 8):
        return None
    path = name.partition(b"\0")[0]
    if prefix[0]:
        path = prefix.partition(b"\0")[0] + b"/" + path
    return _Header(path.decode("utf-8", "surrogateescape"), int(size, 8), kind)


def _parse_any_header(block: bytes) -> _Header:
    info = tarfile.TarInfo.frombuf(block, "utf-8", "surrogateescape")
    return _Header(info.name, info.size, info.type)


def _plain_records(data: bytes) -> dict[str, str] | None:
    """Parse pax records in the common case that each is one ASCII line, or return None otherwise."""
    if not data.isascii():
        return None
    records = {}
    lines = data.decode().split("\n")
    if lines.pop():
        return None
    for line in lines:
        digits, _, record = line.partition(" ")
        name, equals, value = record.partition("=")
        if not equals or digits != str(len(line) + 1):
            return None
        records[name] = value
    return records
