"""Searches agree with a plain scan of each text, wherever passages end and whether or not vocabularies overflow."""

from __future__ import annotations

import random
from collections.abc import AsyncIterator, Sequence

import pytest

from dataplane.metadata.store import MetadataStore
from dataplane.search.model import lexemes, passages
from dataplane.search.opensearch.client import OpenSearchClient
from dataplane.search.opensearch.index import OpenSearchBackend
from dataplane.search.postgres.document_search import SearchBounds
from tests.support.indexed_bucket import IndexedBucket
from tests.support.postgres import Databases
from tests.support.programs.open_search import CREDENTIALS, open_search

WORDS = [f"w{number}" for number in range(400)]
FREQUENCIES = [1 / rank for rank in range(1, len(WORDS) + 1)]
WORDS_ARE_COMMON = SearchBounds(common=0)
"""Documents are then read from the newest on, without the index of words."""


@pytest.fixture(params=["database", "opensearch"])
async def bucket(request: pytest.FixtureRequest, module_databases: Databases) -> AsyncIterator[IndexedBucket]:
    store = MetadataStore(module_databases.regional_url)
    await store.open()
    with open_search() as server:
        cluster = OpenSearchClient(server.url, "anvil", CREDENTIALS)
        words = OpenSearchBackend(store.pool, cluster) if request.param == "opensearch" else None
        bucket = IndexedBucket(store, module_databases.regional_url, words)
        yield bucket
        await bucket.searches.indexes.remove(bucket.record.id)
        cluster.close()
    await store.close()


def random_texts(chance: random.Random) -> dict[str, str]:
    lengths = chance.sample((5, 60, 150, 151, 236, 237, 400, 900, 1_500), 9)
    return {f"{key}.txt": " ".join(chance.choices(WORDS, FREQUENCIES, k=k)) for key, k in enumerate(lengths)}


def random_term(chance: random.Random, texts: Sequence[str]) -> str:
    if chance.random() < 0.2:
        return " ".join(chance.choices(WORDS, FREQUENCIES, k=2))
    words = chance.choice(texts).split()
    start = chance.randrange(len(words))
    return " ".join(words[start : start + chance.choice((1, 1, 1, 2, 3, 6))])


def typed(term: str) -> str:
    return f'"{term}"' if " " in term else term


async def test_random_queries(bucket: IndexedBucket, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(passages, "MAX_WORDS", 150)
    monkeypatch.setattr(lexemes, "VOCABULARY_BYTES", 3_000)
    chance = random.Random(30)
    await bucket.fill(random_texts(chance))
    texts = random_texts(chance)  # Long texts replace short ones, and the other way round.
    await bucket.put(texts)
    await bucket.build()

    def having(term: str) -> set[str]:
        return {key for key, text in texts.items() if f" {term} " in f" {text} "}

    for _ in range(15):
        one, two, three = (random_term(chance, [*texts.values()]) for _ in range(3))
        for text, expected, any_word in (
            (f"{typed(one)} {typed(two)}", having(one) & having(two), False),
            (f"{typed(one)} -{typed(two)}", having(one) - having(two), False),
            (f"{typed(one)} OR {typed(two)} {typed(three)}", (having(one) | having(two)) & having(three), False),
            (f"{typed(one)} {typed(two)} -{typed(three)}", (having(one) | having(two)) - having(three), True),
        ):
            assert await bucket.found(text, any_word=any_word) == sorted(expected), text
            if bucket.words is None:
                assert await bucket.found(text, any_word=any_word, bounds=WORDS_ARE_COMMON) == sorted(expected), text
        snippets = (await bucket.page(typed(one))).snippets
        assert snippets.keys() == having(one)
        assert all(f" {one} " in f" {snippet.strip('…')} " for snippet in snippets.values()), one


async def test_phrases_are_found_at_every_position(bucket: IndexedBucket, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(passages, "MAX_WORDS", 100)
    await bucket.fill({"book.txt": " ".join(WORDS)})
    for length in (passages.OVERLAP, passages.OVERLAP + 1, 150):
        for start in (*range(34, 39), len(WORDS) - length):
            phrase = WORDS[start : start + length]
            assert await bucket.found(f'"{" ".join(phrase)}"') == ["book.txt"], (start, length)
            assert await bucket.found(f'"{" ".join([*phrase[:-1], WORDS[0]])}"') == [], (start, length)
