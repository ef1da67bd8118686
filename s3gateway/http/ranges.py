"""Parses range headers into byte intervals.

S3 serves one range per request. A Range header that is not a single well-formed byte range is ignored, and the whole
object is returned.
"""

from __future__ import annotations

import re
from typing import Final

from dataplane.errors import InvalidRange
from dataplane.ports import MAX_OFFSET, Slice
from s3gateway.http.errors import invalid_argument

_ONE_RANGE: Final = re.compile(r"bytes=([0-9]{0,20})-([0-9]{0,20})", re.ASCII)
_COPY_RANGE: Final = re.compile(r"bytes=([0-9]{1,20})-([0-9]{1,20})", re.ASCII)


def parse_range(header: str, size: int) -> tuple[int, int] | None:
    """Return the requested interval `[start, stop)`, or None to send the whole object with status 200.

    Raises `InvalidRange` (416) if a well-formed range contains no byte of the object.
    """
    match = _ONE_RANGE.fullmatch(header.strip())
    if match is None:
        return None
    first, last = match[1], match[2]
    if not first:
        return _suffix(header, last, size)
    start = int(first)
    stop = int(last) + 1 if last else max(size, start + 1)
    if stop <= start:
        return None
    if start >= size:
        raise InvalidRange(header, size)
    return start, min(stop, size)


def as_slice(header: str) -> Slice | None:
    """Parse a range before the object's size is known. Return None if the whole object may be needed."""
    match = _ONE_RANGE.fullmatch(header.strip())
    if match is None:
        return None
    start, stop = min(int(match[1] or 0), MAX_OFFSET), min(int(match[2] or 0) + 1, MAX_OFFSET)
    if not match[1]:
        return (1 - stop, None) if stop > 1 else None
    if not match[2]:
        return start, None
    return (start, stop) if start < stop else None


def _suffix(header: str, count: str, size: int) -> tuple[int, int] | None:
    if not count:
        return None
    length = int(count)
    if length == 0:
        raise InvalidRange(header, size)
    if size == 0:
        return None
    return max(0, size - length), size


def parse_copy_range(header: str, size: int) -> tuple[int, int]:
    """Parse x-amz-copy-source-range into `[start, stop)`. It must be `bytes=first-last` and within the source."""
    match = _COPY_RANGE.fullmatch(header)
    start, stop = (int(match[1]), int(match[2]) + 1) if match is not None else (0, 0)
    if stop <= start:
        raise invalid_argument(
            "x-amz-copy-source-range",
            header,
            "The x-amz-copy-source-range value must be of the form bytes=first-last where first and last are the "
            "zero-based offsets of the first and last bytes to copy",
        )
    if stop > size:
        raise invalid_argument(
            "x-amz-copy-source-range", header, f"Range specified is not valid for source object of size: {size}"
        )
    return start, stop


def content_range(start: int, stop: int, size: int) -> bytes:
    return b"bytes %d-%d/%d" % (start, stop - 1, size)
