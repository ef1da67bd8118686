"""Writes a ZIP archive as a stream, and turns object keys into entry names that are safe to extract.

`zipfile` keeps every entry's record in memory until the archive is closed. This writer spools the records to a file, so
its memory use depends on neither the size nor the number of entries.
"""

from __future__ import annotations

import hashlib
import posixpath
import re
import stat
import struct
import zlib
from collections.abc import Iterable, Iterator
from datetime import datetime
from typing import IO, Final

_MAX_32: Final = 0xFFFF_FFFF
_MAX_16: Final = 0xFFFF
_ZIP64_THRESHOLD: Final = 0x7FFF_FFFF
"""The largest size or offset written without ZIP64. It leaves room for the overhead of deflate blocks."""
_VERSION, _VERSION_ZIP64, _MADE_ON_UNIX = 20, 45, 3 << 8
_FLAGS: Final = 0x0808
"""The flags for a UTF-8 name and for a data descriptor after the content."""
_DEFLATE: Final = 8
_BLOCK_BYTES: Final = 256 * 1024
_MAX_SEGMENT_BYTES: Final = 255
_UNSAFE: Final = re.compile(r"[\x00-\x1f\x7f\\]|(?<=\A[A-Za-z]):|\A[. ]*\Z")
"""Control characters, backslashes, the colon of a drive letter, and segments such as `..` or the empty one."""


class ZipWriter:
    """A ZIP encoder. The caller sends the bytes of each `entry` and then those of `finish`."""

    def __init__(self, spool: IO[bytes]) -> None:
        self._directory = spool
        self._offset = 0
        self._count = 0

    def entry(self, name: str, modified: datetime, size: int, content: Iterable[bytes]) -> Iterator[bytes]:
        """Encode a file of `size` bytes, or a directory if the name ends with a slash."""
        encoded = name.encode()
        is_zip64 = max(size, self._offset) > _ZIP64_THRESHOLD
        is_large = size > _ZIP64_THRESHOLD
        shared = struct.pack("<5H", _VERSION_ZIP64 if is_zip64 else _VERSION, _FLAGS, _DEFLATE, *_dos_time(modified))
        timestamp = struct.pack("<2HBL", 0x5455, 5, 1, min(max(int(modified.timestamp()), 0), _MAX_32))
        extra = (struct.pack("<2H2Q", 1, 16, 0, 0) if is_large else b"") + timestamp
        unknown = _MAX_32 if is_large else 0
        header = b"PK\3\4" + shared + struct.pack("<3L2H", 0, unknown, unknown, len(encoded), len(extra))
        header += encoded + extra
        yield header

        # Level 0 costs little CPU. Unlike the "stored" method, it lets streaming readers find the end of the content.
        deflate = zlib.compressobj(0, wbits=-zlib.MAX_WBITS)
        crc = received = written = 0
        for chunk in content:
            block = deflate.compress(chunk)
            crc, received, written = zlib.crc32(chunk, crc), received + len(chunk), written + len(block)
            yield block
        if received != size:
            raise ValueError(f"The entry {name!r} has {received} bytes instead of {size}.")
        block = deflate.flush()
        written += len(block)
        descriptor = b"PK\7\10" + struct.pack("<L2Q" if is_large else "<3L", crc, written, size)
        yield block + descriptor

        extra = (struct.pack("<2H3Q", 1, 24, size, written, self._offset) if is_zip64 else b"") + timestamp
        *sizes, offset = (_MAX_32, _MAX_32, _MAX_32) if is_zip64 else (written, size, self._offset)
        mode = stat.S_IFDIR | 0o755 if name.endswith("/") else stat.S_IFREG | 0o644
        fields = struct.pack("<3L5H2L", crc, *sizes, len(encoded), len(extra), 0, 0, 0, mode << 16, offset)
        made_by = struct.pack("<H", _MADE_ON_UNIX | _VERSION_ZIP64)
        self._directory.write(b"PK\1\2" + made_by + shared + fields + encoded + extra)
        self._offset += len(header) + written + len(descriptor)
        self._count += 1

    def finish(self) -> Iterator[bytes]:
        """Encode the central directory, without which the archive is invalid."""
        count, size, offset = self._count, self._directory.tell(), self._offset
        yield from read_spool(self._directory)
        if count >= _MAX_16 or max(size, offset) > _ZIP64_THRESHOLD:
            versions = (_MADE_ON_UNIX | _VERSION_ZIP64, _VERSION_ZIP64)
            yield b"PK\6\6" + struct.pack("<Q2H2L4Q", 44, *versions, 0, 0, count, count, size, offset)
            yield b"PK\6\7" + struct.pack("<LQL", 0, offset + size, 1)
            count, size, offset = _MAX_16, _MAX_32, _MAX_32
        yield b"PK\5\6" + struct.pack("<4H2LH", 0, 0, count, count, size, offset, 0)


def read_spool(spool: IO[bytes]) -> Iterator[bytes]:
    spool.seek(0)
    while block := spool.read(_BLOCK_BYTES):
        yield block


def _dos_time(moment: datetime) -> tuple[int, int]:
    year = min(max(moment.year, 1980), 2107) - 1980
    return moment.hour << 11 | moment.minute << 5 | moment.second // 2, year << 9 | moment.month << 5 | moment.day


class EntryNames:
    """A mapping from paths to entry names that stay inside the target directory. Paths must arrive in sorted order.

    A segment that has to change gets a hash of the original, so that it does not overwrite another entry.
    """

    def __init__(self, reserved: str = "") -> None:
        self._reserved = reserved
        self._files: list[str] = []
        """The earlier files whose path is a prefix of the current one. Only they can share a name with its folders."""

    def name(self, path: str, *, is_directory: bool = False) -> str:
        self._files = [file for file in self._files if path.startswith(file)]
        segments, end = [], -1
        for segment in (path.removesuffix("/") if is_directory else path).split("/"):
            end += len(segment) + 1
            clashes = (path[:end] in self._files) + (end > 0 and path[:end] == self._reserved)
            segments.append(_safe_segment(segment, clashes))
        if is_directory:
            return "/".join(segments) + "/"
        self._files.append(path)
        return "/".join(segments)


def _safe_segment(segment: str, clashes: int) -> str:
    """Return a safe spelling of the segment. `clashes` is the number of other entries that claim its name."""
    safe = _UNSAFE.sub("_", segment)
    if safe == segment and not clashes and len(safe.encode()) <= _MAX_SEGMENT_BYTES:
        return segment
    digest = hashlib.sha256((segment + "/" * clashes).encode()).hexdigest()[:8]
    stem, extension = posixpath.splitext(safe)
    return f"{stem.encode()[:200].decode(errors='ignore')}~{digest}{extension[:10]}"
