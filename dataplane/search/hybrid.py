"""Combines the documents that match a text and the objects nearest to a vector into one ranking.

The vectors are stored in an S3 Vectors index under the keys of the objects. Each ranking contains only objects that the
caller may read, so neither leaks information about others.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Final, NamedTuple

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import ObjectVersion
from dataplane.metadata.records.lookup import KeyLookup, current_batch
from dataplane.search.document_vectors import object_write_time
from dataplane.search.fusion import fuse_rankings
from dataplane.search.paging import SearchCaller
from dataplane.search.postgres.index_rows import TextIndex
from dataplane.search.postgres.object_search import RowSearch
from dataplane.search.query import SearchQuery
from dataplane.search.service import SearchPage, SearchService
from dataplane.search.vectors.store import VectorStore
from dataplane.search.vectors.values import NearestQuery, Vector, VectorIndex

HITS_PER_RANKING: Final = 100
"""The number of hits taken from each ranking."""
CANDIDATE_COUNTS: Final = (HITS_PER_RANKING, 1_000, 10_000)
"""The increasing numbers of nearest vectors that are fetched until enough of their objects match and are readable."""


class NearestHits(NamedTuple):
    hits: Sequence[ObjectVersion]
    complete: bool


@dataclass(frozen=True, slots=True)
class HybridSearch:
    searches: SearchService
    vectors: VectorStore
    index: VectorIndex
    embedding: str
    """The query vector, in the text form that `NearestQuery` takes."""
    text_index: TextIndex | None = None
    """The text index whose documents were embedded, or None if a client supplied the vectors."""

    async def page(self, bucket: BucketRecord, query: SearchQuery, reader: SearchCaller) -> SearchPage:
        """Return the combined hits as a single page. Raises the same errors as `SearchService.page`."""
        near = await self._nearest(bucket, query, reader)
        if query.text is None:
            return SearchPage(near.hits[: query.limit], None, not near.complete, query.uses_tags)
        by_words = await self.searches.page(bucket, replace(query, limit=HITS_PER_RANKING), reader)
        hits = {hit.key: hit for hit in (*near.hits, *by_words.hits)}
        order = fuse_rankings([hit.key for hit in by_words.hits], [hit.key for hit in near.hits])
        best = [hits[key] for key in order[: query.limit]]
        if self.text_index is not None:
            without = [hit for hit in best if hit.key not in by_words.snippets]
            text_reader = self.searches.texts
            terms = (await text_reader.compile(self.text_index, query.text)).terms
            texts = await text_reader.read_hit_texts(self.text_index, query.text, terms, without)
            by_words.snippets.update(texts.snippets)
            by_words.partial.update(texts.partial)
            by_words.word_forms.update(texts.word_forms)
        return replace(
            by_words,
            hits=best,
            next_token=None,
            incomplete=by_words.incomplete or not near.complete,
        )

    async def _nearest(self, bucket: BucketRecord, query: SearchQuery, reader: SearchCaller) -> NearestHits:
        rows = RowSearch(self.vectors.pool, bucket.id, query.filter, suffix=query.suffix)
        hits: list[ObjectVersion] = []
        seen: set[str] = set()
        for count in CANDIDATE_COUNTS:
            nearest_query = NearestQuery(
                self.embedding, count, metadata=self.text_index is not None, keys=reader.listed
            )
            found = await self.vectors.nearest(self.index, nearest_query)
            new = [vector for vector in found if vector.key not in seen]
            seen.update(vector.key for vector in new)
            written = await self._written(bucket, new)
            versions = await rows.among(written) if written else {}
            matching = [versions[vector.key] for vector in new if vector.key in versions]
            allowed = await reader.may_read(matching, query.uses_tags) if matching else ()
            hits += [version for version, readable in zip(matching, allowed, strict=True) if readable]
            if len(hits) >= HITS_PER_RANKING or len(found) < count:
                return NearestHits(hits[:HITS_PER_RANKING], complete=True)
        return NearestHits(hits, complete=False)

    async def _written(self, bucket: BucketRecord, vectors: Sequence[Vector]) -> dict[str, datetime]:
        """Return the write times of the objects that the vectors represent, by key."""
        if self.text_index is not None:
            holds = self.text_index.definition.holds
            return {vector.key: object_write_time(vector) for vector in vectors if holds(vector.key)}
        keys = [vector.key for vector in vectors]
        versions = await current_batch(self.vectors.pool, [KeyLookup(bucket.id, key) for key in keys]) if keys else []
        return {version.key: version.last_modified for version in versions if version and not version.delete_marker}
