"""Locates the records of an append stream. Each record is an object whose key contains its offset and number.

The key of the next record depends only on the last one. If two writers have seen the same last record, one creates the
key with `If-None-Match` and the other retries. An empty record marks the end of a sealed stream.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.pages import ListedObject
from dataplane.errors import InvalidKey, QuotaExceeded
from dataplane.ports import ObjectLister
from dataplane.runtime.sized_cache import SizedCache

MAX_STREAM_BYTES: Final = 1 << 30
MAX_RECORDS: Final = 100_000
FOLDER: Final = ".records/"
_NAME: Final = re.compile(r"([0-9]{10})-([0-9]{6})")
_PAGE_SIZE: Final = 100
"""The page size of the listings that search for the last record."""
_CACHE_BYTES: Final = 4 << 20


@dataclass(frozen=True, slots=True, order=True)
class RecordPosition:
    """The position of a record in its stream, as a byte offset and a record number."""

    offset: int = 0
    number: int = 0

    def following(self, size: int) -> RecordPosition:
        return RecordPosition(self.offset + size, self.number + 1)


START: Final = RecordPosition()


@dataclass(frozen=True, slots=True)
class StoredRecord:
    """A record as it appears in a listing. A size of 0 denotes the end marker."""

    position: RecordPosition
    key: str
    size: int


def record_key(stream: str, position: RecordPosition) -> str:
    return f"{stream}{FOLDER}{position.offset:010d}-{position.number:06d}"


def parse_position(key: str) -> RecordPosition | None:
    """Return the position encoded in a record's key, or None if it is not a record's key."""
    found = _NAME.fullmatch(key.rpartition("/")[2])
    return RecordPosition(int(found[1]), int(found[2])) if found else None


def require_space(stream: str, position: RecordPosition, size: int) -> None:
    """Raise `QuotaExceeded` if a record of `size` bytes at `position` would exceed the limits of a stream."""
    if position.offset + size > MAX_STREAM_BYTES:
        raise QuotaExceeded(f"The size in bytes of the stream {stream!r}, which can be sealed,", MAX_STREAM_BYTES)
    if position.number >= MAX_RECORDS:
        raise QuotaExceeded(f"The number of records of the stream {stream!r}, which can be sealed,", MAX_RECORDS)


class RecordLister:
    """Lists the records of streams. It caches the last known end of each stream and verifies it on use."""

    def __init__(self, objects: ObjectLister) -> None:
        self._objects = objects
        self._ends: SizedCache[RecordPosition] = SizedCache(_CACHE_BYTES)

    async def page(self, bucket: BucketRecord, stream: str, offset: int, limit: int) -> list[StoredRecord]:
        """Return up to `limit` records from `offset` onward. Raises `InvalidKey` if another object is among them."""
        prefix = stream + FOLDER
        page = await self._objects.list_objects(bucket, prefix=prefix, after=f"{prefix}{offset:010d}-", limit=limit)
        return [_stored(stream, listed) for listed in page.objects]

    async def last(self, bucket: BucketRecord, stream: str) -> StoredRecord | None:
        name = bucket.id, stream
        known = self._ends.get(name) or START
        found = await self.page(bucket, stream, known.offset, _PAGE_SIZE)
        if not found or found[0].position != known:
            found = await self.page(bucket, stream, 0, _PAGE_SIZE)
        if len(found) == _PAGE_SIZE:
            found = await self._search(bucket, stream, found)
        if not found:
            self._ends.remove(name)
            return None
        self._ends.put(name, found[-1].position)
        return found[-1]

    async def _search(self, bucket: BucketRecord, stream: str, found: list[StoredRecord]) -> list[StoredRecord]:
        """Find the last page of records by binary search on the offset, starting from the known records `found`."""
        upper_bound = MAX_STREAM_BYTES + 1
        while True:
            start = found[-1].position.offset
            middle = max(start, (start + upper_bound) // 2)  # Concurrent appends can pass the upper bound.
            page = await self.page(bucket, stream, middle, _PAGE_SIZE)
            if 0 < len(page) < _PAGE_SIZE:
                return page
            if page:
                if page[-1].position.offset == start:
                    raise InvalidKey(page[-1].key, f"another record of the stream {stream!r} has the same offset")
                found = page
            elif middle > start:
                upper_bound = middle
            else:  # The known records were deleted, so the search starts again.
                found, upper_bound = await self.page(bucket, stream, 0, _PAGE_SIZE), MAX_STREAM_BYTES + 1
                if len(found) < _PAGE_SIZE:
                    return found


def _stored(stream: str, listed: ListedObject) -> StoredRecord:
    if (position := parse_position(listed.key)) is None:
        raise InvalidKey(listed.key, f"only the records of the stream {stream!r} belong there; move it elsewhere")
    return StoredRecord(position, listed.key, listed.size)
