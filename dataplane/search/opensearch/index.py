"""Stores the words of documents in OpenSearch, for text indexes that are too large for one database server.

One OpenSearch index holds the documents of all buckets in a region. A write must have the same or a higher version than
the stored document, so an indexer that has lost its lease cannot overwrite newer data.
"""

from __future__ import annotations

import asyncio
import hashlib
import json
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain
from typing import Any, Final

from dataplane.metadata.database.arrays import TextArray
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.replica import DatabaseReader
from dataplane.search.model.compiled_query import CompiledQuery
from dataplane.search.model.filters import MATCH_ALL, SearchFilter
from dataplane.search.opensearch.client import OpenSearchClient
from dataplane.search.opensearch.documents import DEFINITION, join_chunks, label_of, start_marker, to_microseconds
from dataplane.search.opensearch.search import MAX_RESULT_WINDOW, OpenSearchSearch
from dataplane.search.postgres.document_rows import MARKED, IndexedDocument, marks_of
from dataplane.search.postgres.document_search import SearchBounds
from dataplane.search.postgres.external_index_rows import EXTERNAL, database_time_ms, journal_position
from dataplane.search.postgres.index_rows import IndexRows, TextIndex

BULK_BYTES: Final = 16 << 20
"""The maximum size of a bulk request. OpenSearch accepts 100 MiB by default."""
DELETE_BATCH_SIZE: Final = 10_000
POSITION_MARKER: Final = "journal position"
"""The ID of the document that records the journal position of the last write. A database behind it was restored."""


class OpenSearchBackend:
    """The `SearchBackend` that uses OpenSearch. Each process has one instance."""

    needs_sequences = True

    def __init__(self, pool: MetadataPool, cluster: OpenSearchClient) -> None:
        self._pool = pool
        self._cluster = cluster
        self._version = 0
        self._present: set[str] = set()

    async def begin(self, indexes: Sequence[TextIndex]) -> Collection[int]:
        self._version = await database_time_ms(self._pool)
        begun = {start_marker(index.id, generation): index.id for index in indexes for generation in index.begun}
        existing = await self._cluster.existing_ids([*(begun.keys() - self._present)])
        if existing is None:
            self._present = set()
            await self._cluster.call("PUT", "-1", {**DEFINITION, "aliases": {self._cluster.name: {}}})
            return {*begun.values()}
        recorded = (await self._cluster.source(POSITION_MARKER)).get("written", 0)
        if recorded > await journal_position(self._pool):
            self._present = set()
            return {*begun.values()}
        self._present = begun.keys() & (self._present | existing)
        return {begun[mark] for mark in begun.keys() - self._present}

    async def start(self, index: TextIndex) -> None:
        assert index.building is not None, "only what is being built is started"
        await self._remove(index.id, index.building)  # A restored database uses the same numbers again.
        mark = start_marker(index.id, index.building)
        await self._cluster.bulk(await self._position_lines() + self._lines(mark, {"labels": [mark]}), refresh=False)

    async def write(
        self,
        index: TextIndex,
        generation: int,
        documents: Sequence[IndexedDocument],
        gone: Sequence[str],
        *,
        at_once: bool,
    ) -> Sequence[IndexedDocument]:
        keys = [document.key for document in documents]
        parameters = {"bucket_id": index.bucket_id, "owner": index.owner, "keys": TextArray(keys)}
        marks = marks_of(index, await self._pool.read(MARKED, parameters) if keys else [])
        changes = self._changes(label_of(index.id, generation), documents, gone, marks)
        parts = join_chunks(chain([await self._position_lines()], changes), BULK_BYTES)
        while (part := await asyncio.to_thread(next, parts, None)) is not None:
            await self._cluster.bulk(part, refresh=at_once)
        return [replace(document, words="", sequence="", marks=EXTERNAL) for document in documents]

    async def complete(self) -> None:
        await self._cluster.refresh()

    async def remove_obsolete(self) -> None:
        for index_id, generation in await IndexRows(self._pool).obsolete_generations():
            await self._remove(index_id, generation)

    def search(
        self,
        reads: DatabaseReader,
        index: TextIndex,
        text: CompiledQuery,
        bounds: SearchBounds,
        *,
        wanted: SearchFilter,
        suffix: str,
    ) -> OpenSearchSearch:
        # The database applies the filter afterwards, so a filtered search needs more candidates.
        ranked = bounds.ranked if wanted == MATCH_ALL and not suffix else MAX_RESULT_WINDOW
        bounds = bounds._replace(ranked=min(ranked, MAX_RESULT_WINDOW), judged=min(bounds.judged, MAX_RESULT_WINDOW))
        return OpenSearchSearch(self._cluster, reads, index, text, bounds)

    async def _remove(self, index_id: int, generation: int) -> None:
        labels = [label_of(index_id, generation), start_marker(index_id, generation)]
        await self._cluster.refresh()
        while await self._cluster.remove({"terms": {"labels": labels}}, limit=DELETE_BATCH_SIZE):
            pass

    async def _position_lines(self) -> bytes:
        return self._lines(POSITION_MARKER, {"written": await journal_position(self._pool)})

    def _changes(
        self, label: str, documents: Sequence[IndexedDocument], gone: Sequence[str], marks: Mapping[str, str]
    ) -> Iterator[bytes]:
        for document in documents:
            source = {
                "key": f"{label}/{document.key}",
                "written": to_microseconds(document.written),
                "labels": [label, *(f"{label}{mark}" for mark in marks.get(document.key, ""))],
                "words": document.sequence,
            }
            yield self._lines(_id(label, document.key), source)
        for key in gone:
            yield self._lines(_id(label, key))

    def _lines(self, document_id: str, source: Mapping[str, Any] | None = None) -> bytes:
        """Return the bulk request lines that index a document, or that delete it if `source` is None."""
        named = {"_id": document_id, "version": self._version, "version_type": "external_gte"}
        lines = [{"delete": named}] if source is None else [{"index": named}, source]
        return "".join(f"{json.dumps(line, ensure_ascii=False)}\n" for line in lines).encode()


def _id(label: str, key: str) -> str:
    """Return a document's ID. It is a hash, because IDs are limited to 512 bytes and keys may have 1,024."""
    return hashlib.sha256(f"{label}/{key}".encode()).hexdigest()
