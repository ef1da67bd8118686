"""In-memory text indexes for authorization tests. Searches always return no results."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime

from dataplane.contracts.buckets import BucketRecord
from dataplane.errors import NoTextIndex
from dataplane.search.model.definition import IndexDefinition
from dataplane.search.postgres.index_rows import TextIndex
from dataplane.search.query import SearchQuery
from dataplane.search.service import ReadCheck, SearchCaller, SearchPage


class MemoryIndexes:
    def __init__(self) -> None:
        self.there: dict[int, TextIndex] = {}

    async def all(self) -> Sequence[TextIndex]:
        return list(self.there.values())

    async def put(self, bucket: BucketRecord, definition: IndexDefinition) -> None:
        now = datetime.now(UTC)
        self.there[bucket.id] = TextIndex(1, bucket.id, now, definition, 0, 1, "", bucket.tenant_name)

    async def remove(self, bucket_id: int) -> bool:
        return self.there.pop(bucket_id, None) is not None


class MemoryFence:
    def __init__(self, indexes: MemoryIndexes) -> None:
        self._indexes = indexes
        self._changes = 0

    async def after_write(self, bucket_id: int) -> int | None:
        self._changes += 1
        return self._changes if bucket_id in self._indexes.there else None


class MemorySearches:
    def __init__(self) -> None:
        self.indexes = MemoryIndexes()
        self.fence = MemoryFence(self.indexes)

    async def index(self, bucket: BucketRecord) -> TextIndex:
        if bucket.id not in self.indexes.there:
            raise NoTextIndex(bucket.name)
        return self.indexes.there[bucket.id]

    async def failures(self, _index: TextIndex, _may_read: ReadCheck) -> Mapping[str, str]:
        return {}

    async def page(self, _bucket: BucketRecord, _query: SearchQuery, _reader: SearchCaller) -> SearchPage:
        return SearchPage([], None, False, False)
