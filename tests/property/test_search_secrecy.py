"""What a search answers does not depend on objects that the caller may not read, whatever words and metadata they have.

The same random searches go to two buckets. They differ in the contents of unreadable objects, and in whether there are
any objects at all under keys that the caller may not know of. The bounds are small, so that pages end at them.
"""

from __future__ import annotations

import random
from collections.abc import AsyncIterator, Iterator, Sequence
from typing import Any

import pytest

from dataplane.access.policy.scope import KeyScope
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import ObjectAttributes, ObjectVersion
from dataplane.metadata.listings.key_ranges import KeyRange, KeyRanges, difference, union
from dataplane.metadata.store import MetadataStore
from dataplane.search.backend import PostgresSearchBackend, SearchBackend
from dataplane.search.indexer.index_documents import LEASE, DocumentIndexer
from dataplane.search.model import lexemes, passages
from dataplane.search.model.definition import IndexDefinition
from dataplane.search.model.field_values import FieldKind
from dataplane.search.opensearch.client import OpenSearchClient
from dataplane.search.opensearch.index import OpenSearchBackend
from dataplane.search.paging import SearchCaller
from dataplane.search.postgres.document_search import SearchBounds
from dataplane.search.query import parse_query
from dataplane.search.service import SearchService
from tests.support.indexed_bucket import InlineObjects
from tests.support.metadata import make_bucket, make_inline, take_lease
from tests.support.postgres import Databases
from tests.support.programs.open_search import CREDENTIALS, open_search

FOLDERS = ("a/", "a/b/", "c/", "c/d/e/f/")
WORDS = ("late", "invoice", "wind")
BOUNDS = SearchBounds(compared=7, ranked=3, judged=6, sampled=3, common=2)


@pytest.fixture
async def store(module_databases: Databases) -> AsyncIterator[MetadataStore]:
    store = MetadataStore(module_databases.regional_url)
    await store.open()
    yield store
    await store.close()


@pytest.fixture(autouse=True)
def small_passages(monkeypatch: pytest.MonkeyPatch) -> None:
    """Some texts then have several passages, and some of their words do not fit into the vocabulary."""
    monkeypatch.setattr(passages, "MAX_WORDS", passages.OVERLAP + 10)
    monkeypatch.setattr(lexemes, "VOCABULARY_BYTES", 40)


def some_text(chance: random.Random) -> str:
    return f" {'and ' * chance.choice((0, 0, 80))}".join(chance.choices(WORDS, k=2))


def some_places(chance: random.Random) -> KeyRanges:
    return union(KeyRange.below(chance.choice(FOLDERS)) for _ in range(chance.randint(0, 2)))


def holds(ranges: KeyRanges, key: str) -> bool:
    return any(each.start <= key < each.stop for each in ranges)


@pytest.fixture
def opensearch() -> Iterator[OpenSearchClient]:
    with open_search() as server:
        cluster = OpenSearchClient(server.url, "anvil", CREDENTIALS)
        yield cluster
        cluster.close()


@pytest.mark.parametrize(("seed", "elsewhere"), [*((n, False) for n in range(10)), *((n, True) for n in range(3))])
async def test_what_may_not_be_read_leaves_no_trace(
    module_databases: Databases, store: MetadataStore, opensearch: OpenSearchClient, seed: int, *, elsewhere: bool
) -> None:
    chance = random.Random(seed)
    listed = union([*some_places(chance), KeyRange.below(chance.choice(("", "a/", "c/")))])
    scope = KeyScope(sure := some_places(chance), difference(some_places(chance), sure))
    keys = [f"{chance.choice(FOLDERS)}{number}" for number in range(30)]
    rights = {
        key: {"owner": chance.choice(["default"] * 3 + ["other"]), "acl": chance.choice([""] * 4 + ["READ other"])}
        for key in keys
    }
    readable = {
        key
        for key in keys
        if (holds(scope.sure, key) and rights[key]["owner"] == "default")
        or ((holds(scope.perhaps, key) or rights[key] != {"owner": "default", "acl": ""}) and chance.random() < 0.5)
    }

    async def may_read(versions: Sequence[ObjectVersion], _with_tags: bool) -> list[bool]:
        return [version.key in readable for version in versions]

    texts = {key: some_text(chance) for key in keys}
    others = {
        key: text if key in readable else some_text(chance)
        for key, text in texts.items()
        if holds(listed, key) or chance.random() < 0.5
    }
    buckets = [make_bucket(module_databases.regional_url) for _ in range(2)]
    words = OpenSearchBackend(store.pool, opensearch) if elsewhere else PostgresSearchBackend(store.pool)
    searches = SearchService(store.pool, "secret", bounds=BOUNDS, words=words)
    for bucket, found in zip(buckets, (texts, others), strict=True):
        await _fill(module_databases.regional_url, store, bucket, found, rights, words=words)
    reader = SearchCaller("ann", listed, may_read, scope)
    for _ in range(8):
        word, limit = chance.choice(WORDS), chance.choice((1, 2, 100))
        ordered = {"order_by": "first", "descending": chance.random() < 0.5}
        question = {"text": " ".join(WORDS), "any_word": True}
        for query in (
            question,
            {"text": word, "facets": ["first"]},
            {"text": f'"and {word}" OR wind -late'},
            {"filter": {"first": word}, "facets": ["first"]},
            ordered,
        ):
            one, other = [await _pages(searches, each, {**query, "limit": limit}, reader) for each in buckets]
            assert one == other
            assert all(hit["key"] in readable and holds(listed, hit["key"]) for page in one for hit in page["hits"])
    for bucket in buckets:
        await searches.indexes.remove(bucket.id)


async def _fill(
    url: str,
    store: MetadataStore,
    bucket: BucketRecord,
    texts: dict[str, str],
    rights: dict[str, dict[str, str]],
    *,
    words: SearchBackend,
) -> None:
    for key, text in texts.items():
        attributes = ObjectAttributes(user_metadata={"first": text.split()[0]}, **rights[key])
        await store.put(bucket, make_inline(bucket, key, text.encode(), attributes, etag="e"))
    await SearchService(store.pool, "secret").indexes.put(bucket, IndexDefinition(fields={"first": FieldKind.TEXT}))
    await DocumentIndexer(store.pool, InlineObjects(), words).run(take_lease(url, LEASE))  # type: ignore[arg-type]


async def _pages(
    searches: SearchService, bucket: BucketRecord, query: dict[str, Any], reader: SearchCaller
) -> list[dict[str, Any]]:
    """As the caller sees them, without the times and tokens, which differ for each bucket."""
    found: list[dict[str, Any]] = []
    token: str | None = ""
    while token is not None:
        page = (await searches.page(bucket, parse_query({**query, "token": token}), reader)).document()
        token = page.pop("next_token")
        for hit in page["hits"]:
            del hit["modified"]
        found.append(page)
    return found
