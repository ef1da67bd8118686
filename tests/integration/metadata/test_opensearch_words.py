"""Words of text indexes in OpenSearch: the same documents are found as in the database, whoever asks, and what is lost
there is built anew. `make proof NAME=opensearch` runs this against a real OpenSearch."""

from __future__ import annotations

import random
from collections.abc import AsyncIterator
from typing import Any

import psycopg
import pytest

from dataplane.access.policy.scope import KeyScope
from dataplane.contracts.objects import DeleteItem, ObjectAttributes
from dataplane.errors import IndexNotReady
from dataplane.metadata.listings.key_ranges import ALL_KEYS, KeyRange, KeyRanges
from dataplane.metadata.store import MetadataStore
from dataplane.search.backend import SearchBackend
from dataplane.search.indexer.index_documents import LEASE, DocumentIndexer
from dataplane.search.model.definition import IndexDefinition
from dataplane.search.opensearch.client import OpenSearchClient, OpenSearchFailed
from dataplane.search.opensearch.index import POSITION_MARKER, OpenSearchBackend
from dataplane.search.paging import SearchCaller
from dataplane.search.postgres.index_rows import IndexRows
from dataplane.search.query import parse_query
from dataplane.search.service import SearchService
from tests.support.indexed_bucket import InlineObjects
from tests.support.metadata import make_bucket, make_inline, take_lease
from tests.support.programs.open_search import CREDENTIALS, OpenSearchServer, open_search

WORDS = ("invoice", "late", "МОСКВА", "天気予報", "größe", "draft", "wind")
QUESTIONS = ("invoice", "late -draft", '"late invoice"', "inv* wind", "москва", "天気", '"wind lat*"', "GRÖSSE late")


class Region:
    def __init__(self, store: MetadataStore, url: str, server: OpenSearchServer) -> None:
        self.store, self.url, self.server = store, url, server
        self.bucket = make_bucket(url)
        self.cluster = OpenSearchClient(server.url, "anvil", CREDENTIALS)

    def words(self) -> SearchBackend:
        return OpenSearchBackend(self.store.pool, self.cluster)

    async def put(self, key: str, text: str, **attributes: Any) -> None:
        made = make_inline(self.bucket, key, text.encode(), attributes=ObjectAttributes(**attributes))
        await self.store.put(self.bucket, made)

    async def build(self, words: SearchBackend | None) -> None:
        builder: Any = DocumentIndexer(self.store.pool, InlineObjects(), words)  # type: ignore[arg-type]
        await builder.run(take_lease(self.url, LEASE))

    async def found(
        self, words: SearchBackend | None, text: str, sure: KeyRanges = ALL_KEYS, **query: Any
    ) -> list[str]:
        """By somebody who may read the keys in `sure`, and all that end with 7."""

        async def may_read(versions: Any, _with_tags: bool) -> list[bool]:
            return [any(a <= each.key < b for a, b in sure) or each.key.endswith("7.txt") for each in versions]

        reader = SearchCaller(
            "ann", ALL_KEYS, may_read, KeyScope(sure, ALL_KEYS) if sure != ALL_KEYS else KeyScope(ALL_KEYS)
        )
        page = await SearchService(self.store.pool, "s", words=words).page(
            self.bucket, parse_query({"text": text, **query}), reader
        )
        assert not page.incomplete
        return [hit.key for hit in page.hits]


@pytest.fixture
async def region(store: MetadataStore, regional_url: str) -> AsyncIterator[Region]:
    with open_search() as server:
        region = Region(store, regional_url, server)
        await SearchService(store.pool, "s").indexes.put(region.bucket, IndexDefinition())
        yield region
        region.cluster.close()
        await SearchService(store.pool, "s").indexes.remove(region.bucket.id)


async def test_the_same_is_found_as_in_the_database(region: Region) -> None:
    chance = random.Random(5)
    for number in range(40):
        tags = {"team": chance.choice(("blue", "red"))}
        await region.put(f"{chance.choice('ab')}/{number}.txt", " ".join(chance.choices(WORDS, k=4)), tags=tags)
    await region.build(None)
    some = (KeyRange.below("a/"),)
    asked: list[dict[str, Any]] = [
        {},
        {"sure": some},
        {"filter": {"team": "blue"}},
        {"suffix": "1.txt"},
        {"any_word": True},
    ]
    expected = {
        (text, n): await region.found(None, text, **query) for text in QUESTIONS for n, query in enumerate(asked)
    }
    with pytest.raises(IndexNotReady, match="built anew"):
        await region.found(region.words(), "late")
    await region.build(region.words())
    for (text, n), keys in expected.items():
        assert sorted(await region.found(region.words(), text, **asked[n])) == sorted(keys), (text, asked[n])
    assert any(expected.values())

    await region.put("a/often.txt", "late late late wind")
    await region.put("a/once.txt", "late wind wind wind")
    gone = (await region.found(region.words(), "late"))[-1]
    await region.store.delete(region.bucket, [DeleteItem(gone)])
    await region.build(region.words())
    keys = await region.found(region.words(), "late")
    assert gone not in keys
    assert keys.index("a/often.txt") < keys.index("a/once.txt")
    await region.build(None)
    assert sorted(await region.found(None, "late")) == sorted(keys), "without OpenSearch all is built anew"


async def test_what_is_lost_is_built_anew(region: Region) -> None:
    await region.put("1.txt", "late")
    words = region.words()
    await region.build(words)
    region.server.is_away = True
    await region.put("2.txt", "late")
    with pytest.raises(OpenSearchFailed):
        await region.build(words)
    with pytest.raises(IndexNotReady):
        await region.found(words, "late")
    region.server.is_away = False
    await region.build(words)
    assert await region.found(words, "late") == ["1.txt", "2.txt"]
    region.server.lose_everything()
    await region.build(words)
    assert await region.found(words, "late") == ["1.txt", "2.txt"]
    kept = region.server.document_ids("anvil") - {POSITION_MARKER}
    await SearchService(region.store.pool, "s").indexes.put(region.bucket, IndexDefinition())
    await region.build(words)
    assert await region.found(words, "late") == ["1.txt", "2.txt"]
    new = region.server.document_ids("anvil") - {POSITION_MARKER}
    assert len(new) == len(kept) and not new & kept, "the former generation is gone"


@pytest.mark.parametrize("is_rebuilt_later", [False, True])
async def test_an_older_database_does_not_get_later_words(region: Region, is_rebuilt_later: bool) -> None:
    tables, indexes = ("object_version", "text_index", "index_document", "journal_cursor"), IndexRows(region.store.pool)
    await region.put("1.txt", "early")
    await region.build(region.words())
    with psycopg.connect(region.url, autocommit=True) as database:
        for table in tables:
            database.execute(f"CREATE TEMPORARY TABLE saved_{table} AS TABLE {table}")
        [(last,)] = database.execute("SELECT max(id) FROM journal")
        for key in ("1.txt", "2.txt"):
            await region.put(key, "late")
        if is_rebuilt_later:  # The restored database will use the same generation number again.
            await indexes.put(region.bucket, IndexDefinition())
        await region.build(region.words())
        assert await region.found(region.words(), "late") == ["1.txt", "2.txt"]
        for table in tables:
            database.execute(f"DELETE FROM {table}; INSERT INTO {table} TABLE saved_{table}")
        database.execute("DELETE FROM journal WHERE id > %s", [last])
    await region.build(region.words())
    assert [await region.found(region.words(), word) for word in ("early", "late")] == [["1.txt"], []]
    assert len(region.server.document_ids("anvil") - {POSITION_MARKER}) == 2, "the document and the start marker"


async def test_a_builder_that_comes_late_changes_nothing(region: Region) -> None:
    await region.put("1.txt", "late")
    late = region.words()
    await region.build(late)
    [index] = [each for each in await SearchService(region.store.pool, "s").indexes.all() if each.generation]
    await region.put("1.txt", "new")
    await region.build(region.words())
    with pytest.raises(OpenSearchFailed, match="version_conflict"):
        await late.write(index, index.generation, (), ["1.txt"], at_once=True)
    assert await region.found(region.words(), "new") == ["1.txt"]
