"""Vectors of indexed documents on a real database, by a server that is away, refuses texts or has another model."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Any

import pytest

from dataplane.access.policy.scope import KeyScope
from dataplane.contracts.objects import DeleteItem, ObjectVersion
from dataplane.errors import IndexNotReady, InvalidArgument
from dataplane.metadata.listings.key_ranges import ALL_KEYS
from dataplane.metadata.models.vector import SYNTHETIC_TENANT_BASE
from dataplane.metadata.store import MetadataStore
from dataplane.metadata.tasks.task_rows import TaskRows
from dataplane.search.backend import PostgresSearchBackend, SearchBackend
from dataplane.search.document_vectors import DocumentVectors
from dataplane.search.embeddings import EmbeddingServer, RemoteEmbedder
from dataplane.search.indexer.embed_documents import EmbeddingJob
from dataplane.search.indexer.index_documents import LEASE, DocumentIndexer
from dataplane.search.model.definition import IndexDefinition
from dataplane.search.opensearch.client import OpenSearchClient
from dataplane.search.opensearch.index import OpenSearchBackend
from dataplane.search.paging import SearchCaller
from dataplane.search.query import parse_query
from dataplane.search.semantic import SemanticSearchService
from dataplane.search.service import SearchService
from dataplane.tasks.registry import TaskPostponed
from tests.support.doubles.memory_tasks import ManualClock
from tests.support.indexed_bucket import KEYS
from tests.support.metadata import make_bucket, make_inline, rows, take_lease
from tests.support.programs import embedding_server as program
from tests.support.programs.open_search import CREDENTIALS, open_search


class Objects:
    """Their text is their key."""

    def inline_bytes(self, version: ObjectVersion) -> bytes:
        return version.key.encode()


async def all_of_them(versions: Any, _with_tags: bool) -> list[bool]:
    return [True] * len(versions)


class Region:
    """A store with the server, as a node has them."""

    def __init__(self, store: MetadataStore, url: str, server: program.EmbeddingServer) -> None:
        self.store, self.url, self.server = store, url, server
        self.bucket = make_bucket(url)
        self.clock = ManualClock()
        self.look_for_words_in(PostgresSearchBackend(store.pool))
        self.tasks = TaskRows(store.pool, "test")
        self.use("small")

    def look_for_words_in(self, words: SearchBackend) -> None:
        self.words = words
        self.searches = SearchService(self.store.pool, "s", words=words, keys=KEYS)

    def use(self, model: str) -> None:
        """As after a restart with this model."""
        self.embeddings = RemoteEmbedder(EmbeddingServer(self.server.url, model, program.KEY, 10, 100))
        self.embed = EmbeddingJob(self.store.pool, self.embeddings, keys=KEYS, clock=self.clock)
        self.semantic = SemanticSearchService(self.store.pool, self.embeddings)

    async def put(self, *keys: str) -> None:
        for key in keys:
            await self.store.put(self.bucket, make_inline(self.bucket, key))

    async def build(self) -> None:
        builder: Any = DocumentIndexer(self.store.pool, Objects(), self.words, keys=KEYS, embeds=True)  # type: ignore[arg-type]
        await builder.run(take_lease(self.url, LEASE))

    async def work(self) -> None:
        """What the steward does until no task is left."""
        await self.embed.look()
        kind = self.embed.task_kind()
        while claimed := await self.tasks.claim(kind.name, 10, 60):
            for task in claimed:
                await kind.run(task.payload)
                await self.tasks.complete(task)

    async def found(self, text: str) -> list[str]:
        search = await self.semantic.search(self.searches, self.bucket, text)
        reader = SearchCaller("ann", ALL_KEYS, all_of_them, KeyScope(ALL_KEYS))
        return [hit.key for hit in (await search.page(self.bucket, parse_query({"text": text}), reader)).hits]

    async def failures(self) -> dict[str, str]:
        return (await self.searches.report(await self.searches.index(self.bucket), all_of_them).page()).files


@pytest.fixture
async def region(store: MetadataStore, regional_url: str) -> AsyncIterator[Region]:
    with program.embedding_server() as server:
        region = Region(store, regional_url, server)
        await region.searches.indexes.put(region.bucket, IndexDefinition())
        yield region
        region.embeddings.close()
        await region.searches.indexes.remove(region.bucket.id)


async def test_documents_are_found_by_what_they_mean(region: Region) -> None:
    await region.put("a/invoice.txt", "a/car.txt", "b/storm.txt")
    await region.build()
    with pytest.raises(IndexNotReady, match="yet"):
        await region.found("vehicle")
    await region.work()
    assert (await region.found("vehicle"))[0] == "a/car.txt"
    assert sorted(region.server.texts[:3]) == ["a/car.txt", "a/invoice.txt", "b/storm.txt"]
    assert region.server.requests[0]["model"] == "small"

    region.server.requests.clear()
    await region.put("b/automobile.txt", "a/car.txt")
    await region.store.delete(region.bucket, [DeleteItem("a/invoice.txt")])
    await region.build()
    await region.work()
    assert sorted(region.server.texts) == ["a/car.txt", "b/automobile.txt"], "only what has changed"
    assert set(await region.found("payment")) == {"a/car.txt", "b/automobile.txt", "b/storm.txt"}
    index = await region.searches.index(region.bucket)
    vectors = await DocumentVectors(region.store.pool, "small").of(index)
    assert vectors is not None
    assert rows(region.url, "SELECT count(*) FROM vector_item WHERE index_id = %s", [vectors.id]) == [(3,)]

    with open_search() as server:
        cluster = OpenSearchClient(server.url, "anvil", CREDENTIALS)
        region.look_for_words_in(OpenSearchBackend(region.store.pool, cluster))
        await region.build()
        await region.work()
        assert set(await region.found("payment")) == {"a/car.txt", "b/automobile.txt", "b/storm.txt"}
        cluster.close()

    await region.searches.indexes.remove(region.bucket.id)
    await DocumentVectors(region.store.pool, "small").remove_obsolete()
    assert await DocumentVectors(region.store.pool, "small").of(index) is None


async def test_a_server_that_is_away_loses_nothing(region: Region) -> None:
    await region.put("car.txt")
    await region.build()
    region.server.status = 503
    kind = region.embed.task_kind()
    await region.embed.look()
    [task] = await region.tasks.claim(kind.name, 10, 60)
    with pytest.raises(TaskPostponed) as waits:
        await kind.run(task.payload)
    assert "503" in str(waits.value)
    assert program.KEY not in str(waits.value)
    assert not kind.wanted(), "others wait as well"
    region.clock.seconds += waits.value.seconds
    assert kind.wanted()
    region.server.status = 200
    await kind.run(task.payload)
    assert await region.found("vehicle") == ["car.txt"]


async def test_a_refused_text_is_a_row_with_its_reason(region: Region) -> None:
    await region.put("car.txt", "unspeakable.txt", "storm.txt")
    await region.build()
    await region.work()
    assert await region.found("weather") == ["storm.txt", "car.txt"]
    [(key, reason)] = (await region.failures()).items()
    assert (key, "the input is filtered" in reason) == ("unspeakable.txt", True)
    with pytest.raises(InvalidArgument, match="cannot take it"):
        await region.found("unspeakable storm")


async def test_another_model_begins_anew(region: Region) -> None:
    """Whether it has another name or not."""
    await region.put("car.txt", "storm.txt")
    await region.build()
    await region.work()
    for model, more in (("large", 0), ("large", 2)):
        region.server.extra_numbers = more
        region.use(model)
        await region.put("invoice.txt")
        await region.build()
        with pytest.raises(IndexNotReady):
            await region.found("bill")
        await region.work()
        await region.work()
        assert await region.found("bill") == ["invoice.txt", "car.txt", "storm.txt"]
    index = await region.searches.index(region.bucket)
    query = "SELECT i.name FROM vector_index i JOIN vector_bucket b ON b.id = i.bucket_id WHERE b.tenant_id = %s"
    assert rows(region.url, query, [SYNTHETIC_TENANT_BASE + index.id]) == [("large",)], "others are removed"
