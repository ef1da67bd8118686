"""A bucket with a text index on a real database, built and searched without a node."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import aclosing
from typing import Any
from unittest.mock import AsyncMock

from dataplane.access.policy.scope import KeyScope
from dataplane.contracts.objects import ObjectVersion
from dataplane.crypto.content_keys import ContentKeys
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.listings.key_ranges import ALL_KEYS
from dataplane.metadata.store import MetadataStore
from dataplane.search.backend import SearchBackend
from dataplane.search.indexer.index_documents import LEASE, DocumentIndexer
from dataplane.search.model.definition import parse_definition
from dataplane.search.paging import SearchCaller
from dataplane.search.postgres.document_search import BOUNDS, SearchBounds
from dataplane.search.query import parse_query
from dataplane.search.service import SearchPage, SearchService
from tests.support.metadata import make_bucket, make_inline, take_lease

KEYS = ContentKeys(KeyRing("test", {"test": bytes(32)}), AsyncMock(return_value=True))


class InlineObjects:
    """Reads objects whose contents lie in their rows."""

    def inline_bytes(self, version: ObjectVersion) -> bytes:
        assert version.inline is not None
        return bytes(version.inline.data)


async def read_all(versions: Sequence[ObjectVersion], _with_tags: bool) -> list[bool]:
    return [True] * len(versions)


class IndexedBucket:
    def __init__(self, store: MetadataStore, url: str, words: SearchBackend | None = None) -> None:
        self.store, self.url, self.words = store, url, words
        self.record = make_bucket(url)
        self.searches = SearchService(store.pool, "secret", words=words, keys=KEYS)

    async def put(self, texts: dict[str, str]) -> None:
        for key, text in texts.items():
            await self.store.put(self.record, make_inline(self.record, key, text.encode()))

    async def define(self, **definition: Any) -> None:
        await self.searches.indexes.put(self.record, parse_definition(definition))

    async def build(self, objects: Any = None) -> None:
        """Run the indexer once."""
        builder = DocumentIndexer(self.store.pool, objects or InlineObjects(), self.words, keys=KEYS)  # type: ignore[arg-type]
        async with aclosing(builder):
            await builder.run(take_lease(self.url, LEASE))

    async def fill(self, texts: dict[str, str], **definition: Any) -> None:
        await self.put(texts)
        await self.define(**definition)
        await self.build()

    async def page(self, text: str, bounds: SearchBounds = BOUNDS, **query: Any) -> SearchPage:
        searches = SearchService(self.store.pool, "secret", words=self.words, keys=KEYS, bounds=bounds)
        reader = SearchCaller("ann", ALL_KEYS, read_all, KeyScope(ALL_KEYS))
        return await searches.page(self.record, parse_query({"text": text, **query}), reader)

    async def found(self, text: str, **query: Any) -> list[str]:
        """Return the keys of the hits in alphabetical order."""
        return sorted(hit.key for hit in (await self.page(text, **query)).hits)
