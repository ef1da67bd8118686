"""Parses positions in PostgreSQL's write-ahead log (WAL) and finds the intact extent of a set of segments.

`pg_waldump` validates the records. PostgreSQL treats the first invalid record as the end of the log, so corruption
would silently discard all later commits. `is_clean_end` distinguishes corruption from the real end.
"""

from __future__ import annotations

import re
import struct
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from anvil_durability.databases.programs import capture_output
from dataplane.runtime.system_limits.scratch_space import SHARED_MEMORY_DIRECTORY, temporary_directory

SEGMENT_BYTES = 16 << 20
PARTIAL_SUFFIX = ".partial"
PAGE_BYTES = 8192
_PAGE_HEADER_BYTES = 24
_SEGMENT_HEADER_BYTES = 40
_MAX_TAIL_SEGMENTS = 3
_SEGMENT_NAME = re.compile(r"[0-9A-F]{24}(\.partial)?")


@dataclass(frozen=True, slots=True)
class ControlData:
    """Selected fields of a data directory's `pg_control` file."""

    system_identifier: str
    redo_position: int
    """The WAL position at which crash recovery starts."""


def parse_position(text: str) -> int:
    """Return the byte offset that a position such as `0/16B3748` names."""
    high, low = text.split("/")
    return int(high, 16) << 32 | int(low, 16)


def format_position(position: int) -> str:
    return f"{position >> 32:X}/{position & 0xFFFFFFFF:X}"


def read_control_data(data_directory: Path) -> ControlData | None:
    """Return the control data, or None if the file is missing or damaged."""
    text = capture_output("pg_controldata", data_directory)
    identifier = re.search(r"^Database system identifier: +(\d+)$", text, re.MULTILINE)
    redo = re.search(r"^Latest checkpoint's REDO location: +(\S+)$", text, re.MULTILINE)
    if identifier is None or redo is None:
        return None
    return ControlData(identifier[1], parse_position(redo[1]))


def segments_in(directory: Path) -> dict[int, Path]:
    """Return the segment files by segment number. A file that was never padded to its full size holds no WAL."""
    return {
        int(path.name[8:16], 16) << 8 | int(path.name[16:24], 16): path
        for path in sorted(directory.iterdir())  # The latest timeline of a segment wins.
        if _SEGMENT_NAME.fullmatch(path.name) and (path.suffix != PARTIAL_SUFFIX or not is_unpadded(path))
    }


def timeline_of(segment: Path) -> int:
    return int(segment.name[:8], 16)


def is_unpadded(partial: Path) -> bool:
    """Return whether `pg_receivewal` was interrupted while it created this file, and so wrote only zeros."""
    try:
        return partial.stat().st_size < SEGMENT_BYTES and not partial.read_bytes().strip(b"\0")
    except FileNotFoundError:  # The segment has just been completed and renamed.
        return False


def valid_end(segments: Mapping[int, Path], start: int) -> int:
    """Return the position after the last record of the unbroken chain from `start`, or 0 if there is no record."""
    first = following = start // SEGMENT_BYTES
    if first not in segments:
        return 0
    timeline = timeline_of(segments[first])
    # Links and a sparse file fit even into a full /dev/shm.
    with tempfile.TemporaryDirectory(prefix="anvil-wal-", dir=temporary_directory() or SHARED_MEMORY_DIRECTORY) as name:
        # pg_waldump does not read partial segments, and gives no summary if it runs into a missing file.
        # It also reads only one timeline, so the links of later timelines are named after the first.
        links = Path(name)
        while following in segments:
            (links / segment_name(following, timeline)).symlink_to(str(segments[following]))
            following += 1
        with (links / segment_name(following, timeline)).open("wb") as empty:
            empty.truncate(SEGMENT_BYTES)
        bounds = (segment_name(first, timeline), segment_name(following, timeline))
        summary = capture_output("pg_waldump", "--stats", "--path", links, "--start", format_position(start), *bounds)
    found = re.search(r"^WAL statistics between \S+ and (\S+):$", summary, re.MULTILINE)
    return parse_position(found[1]) if found else 0


def segment_name(number: int, timeline: int = 1) -> str:
    """Return the file name of a segment."""
    return f"{timeline:08X}{number >> 8:08X}{number & 0xFF:08X}"


def is_clean_end(segments: Mapping[int, Path], end: int) -> bool:
    """Return whether the received WAL contains at most one incomplete record after `end`.

    The server sends whole records or whole pages, into files that are padded with zeros. An incomplete record therefore
    lacks its last page, and no record follows it.
    """
    numbers = range(end // SEGMENT_BYTES, max(segments) + 1)
    if len(numbers) > _MAX_TAIL_SEGMENTS or any(number not in segments for number in numbers):
        return False
    content = b"".join(segments[number].read_bytes() for number in numbers)
    if len(content) != len(numbers) * SEGMENT_BYTES:
        return False
    origin = numbers.start * SEGMENT_BYTES
    record = end + _header_bytes(end)
    if _is_zero_from(content, record - origin):
        return True
    (length,) = struct.unpack_from("=I", content, record - origin)
    if not _is_zero_from(content, _last_page_of(record, length) - origin):
        return False
    # A damaged length can reach beyond everything that was written, but the next record still points back here.
    return content.find(struct.pack("=Q", record), record - origin + _PAGE_HEADER_BYTES) < 0


def last_segment_differs(ours: Mapping[int, Path], theirs: Mapping[int, Path], end: int) -> bool:
    """Return whether two copies of the WAL both have the segment that holds `end`, and differ in it before `end`."""
    number, length = divmod(end, SEGMENT_BYTES)
    if number not in ours or number not in theirs:
        return False
    return ours[number].read_bytes()[:length] != theirs[number].read_bytes()[:length]


def _is_zero_from(content: bytes, offset: int) -> bool:
    return content.endswith(bytes(max(0, len(content) - offset)))


def _header_bytes(position: int) -> int:
    """Return the size of the page header that starts at `position`, or 0 inside a page."""
    if position % SEGMENT_BYTES == 0:
        return _SEGMENT_HEADER_BYTES
    return _PAGE_HEADER_BYTES if position % PAGE_BYTES == 0 else 0


def _last_page_of(record: int, length: int) -> int:
    """Return the position of the page in which a record of `length` bytes ends."""
    page = record - record % PAGE_BYTES
    length -= page + PAGE_BYTES - record
    while length > 0:
        page += PAGE_BYTES
        length -= PAGE_BYTES - _header_bytes(page)
    return page
