"""Presents the queried object to DuckDB as a sequential file of records or as a random-access file.

This module decompresses the object, aligns a scan range to record boundaries, and reads the CSV header. Nothing is
written to disk.
"""

from __future__ import annotations

import bz2
import codecs
import csv
import gzip
import io
import os
import zlib
from collections.abc import Callable, Iterator
from itertools import chain
from typing import IO, Any, Final, NamedTuple

from s3gateway.select.channel import ObjectSource
from s3gateway.select.errors import SelectError
from s3gateway.select.selection import CsvInput, JsonInput, SelectRequest

FETCH_BYTES: Final = 2 << 20
PIECE_BYTES: Final = 256 << 10
MAX_HEAD_BYTES: Final = 1 << 20
"""AWS's maximum record size, which limits how much is read to find the first record."""
_HOPELESS_RECORD_BYTES: Final = 64 << 20
"""A length far above every limit on records. DuckDB enforces the exact limits."""
MAX_KEPT_BYTES: Final = 32 << 20
"""Up to this size, data that was read to measure it stays in memory, and is not decompressed a second time."""


class RemoteFile(io.RawIOBase):
    """A seekable file that fetches the object's bytes in [start, stop) from the gateway on demand."""

    def __init__(self, link: ObjectSource, start: int, stop: int) -> None:
        self._link, self._start, self._stop = link, start, stop
        self._position = start

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = os.SEEK_SET, /) -> int:
        origin = {os.SEEK_SET: self._start, os.SEEK_CUR: self._position, os.SEEK_END: self._stop}[whence]
        self._position = min(max(origin + offset, self._start), self._stop)
        return self.tell()

    def tell(self) -> int:
        return self._position - self._start

    def readinto(self, buffer: memoryview, /) -> int:  # type: ignore[override]
        data = self._link.read(self._position, min(self._position + len(buffer), self._stop))
        buffer[: len(data)] = data
        self._position += len(data)
        return len(data)


class IteratorFile(io.RawIOBase):
    """A file backed by an iterator of pieces, which can be read only once and sequentially.

    With `short_reads`, a read returns one piece at most. That saves copies of many megabytes in fresh memory.
    """

    def __init__(self, pieces: Iterator[bytes], feed: ObjectInput, *, short_reads: bool) -> None:
        self._pieces, self._feed, self._short_reads = pieces, feed, short_reads
        self._ahead = b""
        self._position = 0

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, _whence: int = os.SEEK_SET, /) -> int:
        if offset != self._position:
            raise OSError(f"cannot go from {self._position} to {offset}")
        return offset

    def tell(self) -> int:
        return self._position

    def read(self, size: int = -1, /) -> bytes:
        found = io.BytesIO()
        try:
            while found.tell() < size and (piece := self._ahead or next(self._pieces, b"")):
                wanted = size - found.tell()
                found.write(piece[:wanted])
                self._ahead = piece[wanted:]
                if self._short_reads:
                    break
        except SelectError as refusal:
            self._feed.failure = refusal
            raise OSError(refusal.code) from None
        self._position += found.tell()
        return found.getvalue()


class _KeptPiece(NamedTuple):
    data: bytes
    scanned_bytes: int
    """The bytes of the object that were fetched since the previous piece."""


class ObjectInput:
    """The decompressed data of a CSV or JSON object, which can be read repeatedly."""

    def __init__(self, link: ObjectSource, selection: SelectRequest, size: int) -> None:
        self._link, self._selection, self._size = link, selection, size
        self.failure: SelectError | None = None
        """The error that ended the last read early, if any."""
        self.file: io.RawIOBase = RemoteFile(link, 0, size)
        self.file_bytes = size
        """The size of `file`, the only file that DuckDB can open."""
        self._measured_bytes: int | None = None
        self._kept: list[_KeptPiece] | None = None

    def forget(self) -> None:
        """Reset the byte counters before the data is read again, so that it is counted only once."""
        self._link.scanned_bytes = self._link.processed_bytes = 0

    @property
    def from_beginning(self) -> bool:
        """Whether the scan includes the first record."""
        scan = self._selection.scan_range
        return scan is None or scan.within(self._size)[0] == 0

    def open(self) -> Iterator[bytes]:
        """Yield the decompressed data. With a scan range, yield only the whole records that start within it."""
        if self._kept is None:
            yield from self._fetch()
            return
        for piece in self._kept:
            self._link.scanned_bytes += piece.scanned_bytes
            self._link.processed_bytes += len(piece.data)
            if piece.data:
                yield piece.data

    def _fetch(self) -> Iterator[bytes]:
        scan = self._selection.scan_range
        if scan is None:
            yield from self._read_decompressed(0, self._size)
            return
        start, stop = scan.within(self._size)
        if start >= self._size:
            raise SelectError("InvalidScanRange", f"The object has {self._size} bytes.")
        delimiter = self._delimiter()
        first = 0 if not start else self._after_delimiter(start - 1, delimiter)
        yield from self._read_decompressed(first, max(first, self._after_delimiter(stop - 1, delimiter)))

    def head(self) -> bytes:
        """Return the first bytes of the decompressed object, regardless of the scan range."""
        pieces, length = [], 0
        for piece in self._read_decompressed(0, self._size, fetch_bytes=PIECE_BYTES):
            pieces.append(piece)
            length += len(piece)
            if length >= MAX_HEAD_BYTES:
                break
        self._link.processed_bytes -= length
        return b"".join(pieces)

    def into_file(self, pieces: Iterator[bytes], skipped: int) -> None:
        """Expose `pieces` to DuckDB as a file, because DuckDB frees data that it has read from a file but not a pipe.

        DuckDB needs the size in advance, so compressed data or a scan range is first read once to measure it. `skipped`
        is the number of bytes that were left out of `pieces`.
        """
        self.failure = None
        size = self._size
        if self._selection.compression != "NONE" or self._selection.scan_range is not None:
            if self._measured_bytes is None:
                self._measured_bytes = self._measure()
            size = self._measured_bytes
            self.forget()
        # DuckDB's reader of JSON asks again after a short read, and that of CSV fails.
        self.file = IteratorFile(pieces, self, short_reads=isinstance(self._selection.source, JsonInput))
        self.file_bytes = max(0, size - skipped)

    def _measure(self) -> int:
        """Return the size of the data. A record that is far too long is refused without decompressing the rest."""
        source, delimiter = self._selection.source, self._delimiter()[-1:]
        has_lines = not isinstance(source, JsonInput) or source.lines
        size = unbroken_bytes = 0
        kept, scanned = [], self._link.scanned_bytes
        for piece in chain(self._fetch(), [b""]):  # The end can be found by one more fetch.
            size += len(piece)
            kept.append(_KeptPiece(piece, self._link.scanned_bytes - scanned))
            scanned = self._link.scanned_bytes
            if size > MAX_KEPT_BYTES:
                kept.clear()
            unbroken_bytes = 0 if delimiter in piece else unbroken_bytes + len(piece)
            if has_lines and unbroken_bytes > _HOPELESS_RECORD_BYTES:
                raise SelectError("OverMaxRecordSize")
        self._kept = kept or None
        return size

    def _delimiter(self) -> bytes:
        source = self._selection.source
        return source.record_delimiter.encode() if isinstance(source, CsvInput) else b"\n"

    def _after_delimiter(self, position: int, delimiter: bytes) -> int:
        """Return the offset just after the record that contains the byte at `position`."""
        tail = b""
        while position < self._size:
            data = self._link.read(position, min(position + PIECE_BYTES, self._size))
            found = (tail + data).find(delimiter)
            if found >= 0:
                return position - len(tail) + found + len(delimiter)
            position += len(data)
            tail = data[len(data) - len(delimiter) + 1 :]
        return self._size

    def _read_decompressed(self, start: int, stop: int, fetch_bytes: int = FETCH_BYTES) -> Iterator[bytes]:
        compressed = io.BufferedReader(RemoteFile(self._link, start, stop), fetch_bytes)
        opened: IO[bytes] = _OPENERS[self._selection.compression](compressed)
        while piece := _decompressed(opened):
            self._link.processed_bytes += len(piece)
            yield piece


_OPENERS: Final[dict[str, Callable[[Any], Any]]] = {
    "NONE": lambda file: file,
    "GZIP": lambda file: gzip.GzipFile(fileobj=file),
    "BZIP2": bz2.BZ2File,
}


def _decompressed(file: IO[bytes]) -> bytes:
    try:
        return file.read(PIECE_BYTES)
    except ConnectionError:
        raise
    except EOFError:
        raise SelectError("TruncatedInput") from None
    except OSError, zlib.error:
        raise SelectError("InvalidCompressionFormat") from None


def first_record(head: bytes, source: CsvInput) -> tuple[list[str], int]:
    """Return the fields of the first CSV record and the offset of the second. Records must end with line feeds."""
    consumed = 0
    if head.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        raise SelectError("InvalidTextEncoding", "The object is UTF-16: save it as UTF-8.")

    def lines() -> Iterator[str]:
        nonlocal consumed
        in_record = False
        for line in io.BytesIO(head):
            consumed += len(line)
            text = line.decode("utf-8-sig", "replace")
            if in_record or (text.strip() and not (source.comment and text.startswith(source.comment))):
                in_record = True
                yield text

    csv.field_size_limit(2 * MAX_HEAD_BYTES)
    doubled = source.escape == source.quote
    reader = csv.reader(
        lines(),
        delimiter=source.field_delimiter,
        quotechar=source.quote or None,
        quoting=csv.QUOTE_MINIMAL if source.quote else csv.QUOTE_NONE,
        doublequote=doubled,
        escapechar=None if doubled or not source.escape else source.escape,
    )
    try:
        fields = next(reader, [])
    except csv.Error as error:
        if b"\r" in head and b"\n" not in head:
            raise SelectError(
                "CSVParsingError", "Its lines end in CR alone: say so in RecordDelimiter (&#13;)."
            ) from None
        raise SelectError("CSVParsingError", str(error)) from None
    if consumed >= MAX_HEAD_BYTES:
        raise SelectError("OverMaxRecordSize", "The first record has no end.")
    return fields, consumed
