"""Searches in OpenSearch find what PostgreSQL's would, and tell nothing of documents that the caller may not read.
`make proof NAME=opensearch` runs this against a real OpenSearch."""

from __future__ import annotations

import random
import time
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from dataplane.errors import IndexNotReady, InvalidArgument
from dataplane.metadata.listings.key_ranges import ALL_KEYS, KeyRange, KeyRanges
from dataplane.search.model.analysis import tokens
from dataplane.search.model.compiled_query import compile_query
from dataplane.search.model.definition import IndexDefinition
from dataplane.search.model.filters import MATCH_ALL
from dataplane.search.model.lexemes import word_sequence
from dataplane.search.model.query_tree import MAX_ANY_WORD_TERMS, MAX_TERMS, parse_tree
from dataplane.search.opensearch.client import OpenSearchClient, OpenSearchFailed
from dataplane.search.opensearch.documents import MAX_OPEN_WORDS
from dataplane.search.opensearch.index import OpenSearchBackend
from dataplane.search.opensearch.search import MAX_RANGES
from dataplane.search.postgres.document_rows import MARKED, IndexedDocument
from dataplane.search.postgres.document_search import BOUNDS, DocumentMatches, SearchBounds
from dataplane.search.postgres.external_index_rows import NOW, OLDER, POSITION
from dataplane.search.postgres.index_rows import OBSOLETE_GENERATIONS, TextIndex
from tests.support.programs.open_search import CREDENTIALS, OpenSearchServer, open_search

LONG = "x" * 40


@pytest.fixture
def server() -> Iterator[OpenSearchServer]:
    with open_search() as server:
        yield server


@pytest.fixture
def cluster(server: OpenSearchServer) -> Iterator[OpenSearchClient]:
    cluster = OpenSearchClient(server.url, "anvil", CREDENTIALS)
    yield cluster
    cluster.close()


class Bucket:
    """With what the database knows of its documents."""

    def __init__(self, cluster: OpenSearchClient, number: int, foreign: Sequence[str] = ()) -> None:
        now = datetime(2026, 1, 1, tzinfo=UTC)
        self.index = TextIndex(number, number, now, IndexDefinition(), 1, 1, "", "ann")
        self.foreign = foreign
        self.keys: list[str] = []
        self.words = OpenSearchBackend(self, cluster)  # type: ignore[arg-type]

    async def read(self, query: bytes, asked: dict[str, Any], **_: Any) -> list[tuple[Any, ...]]:
        if query == MARKED:
            return [(key, True, False) for key in asked["keys"].values if key in self.foreign]
        if query == POSITION:
            return []
        if query == NOW:
            return [(time.time_ns() // 1_000_000,)]
        if query == OBSOLETE_GENERATIONS[0][0]:
            return [(self.index.id, 1)]
        assert query == OLDER
        ranges = [*zip(asked["starts"].values, asked["stops"].values, strict=True)]
        places = [place for place, key in enumerate(self.keys) if any(a <= key < b for a, b in ranges)]
        return [(self._written(place),) for place in places[::-1][asked["judged"] :][:1]]

    def _written(self, place: int) -> datetime:
        return self.index.created + timedelta(seconds=place)

    async def fill(self, texts: dict[str, str]) -> None:
        self.keys = [*texts]
        documents = [
            IndexedDocument(key, self._written(place), sequence=word_sequence(tokens(text)))
            for place, (key, text) in enumerate(texts.items())
        ]
        await self.words.begin([self.index])
        await self.words.start(self.index)
        await self.words.write(self.index, 1, documents, (), at_once=True)

    async def found(
        self,
        text: str,
        sure: KeyRanges = ALL_KEYS,
        perhaps: KeyRanges = (),
        *,
        any_word: bool = False,
        bounds: SearchBounds = BOUNDS,
    ) -> tuple[DocumentMatches, DocumentMatches]:
        query = compile_query(parse_tree(text, any_word=any_word))
        search = self.words.search(self, self.index, query, bounds, wanted=MATCH_ALL, suffix="")  # type: ignore[arg-type]
        return await search.search_readable(sure), await search.search_unchecked(perhaps)


def keys_of(matches: DocumentMatches) -> list[str]:
    return [match.key for match in matches.found]


async def test_words_phrases_and_beginnings_are_found_in_any_script(cluster: OpenSearchClient) -> None:
    bucket = Bucket(cluster, 1, foreign=["foreign"])
    texts = {
        "a": "Late invoice of MOSKAU", "b": "invoice, late: draft", "c": "МОСКВА 天気予報 5月", "d": f"great {LONG}1",
        "foreign": "late invoice",
    }  # fmt: skip
    await bucket.fill(texts)
    for text, expected in {
        "late": "ab", '"late invoice"': "a", "late -draft": "a", "inv* moskau": "a", "москва": "c", "天気": "c",
        '"москва 天"': "c", '"天気予報 5月"': "c", '"5月 天気"': "", f'"great {LONG}*"': "d", f"{LONG}*": "d",
        '"late inv*"': "a",
    }.items():  # fmt: skip
        matches, _ = await bucket.found(text)
        assert sorted(keys_of(matches)) == [*expected], text
    matches, _ = await bucket.found("draft moskau wind", any_word=True)
    assert sorted(keys_of(matches)) == ["a", "b"]
    await bucket.words.write(bucket.index, 1, (), ["a"], at_once=True)
    assert keys_of((await bucket.found("late"))[0]) == ["b"]
    many = tuple(KeyRange.of_key(f"b{number:04}") for number in range(MAX_RANGES + 1))
    assert (await bucket.found("late", many))[0] == DocumentMatches([], cut=True)
    await bucket.words.remove_obsolete()
    with pytest.raises(IndexNotReady, match="built anew"):
        await bucket.found("late")


@pytest.mark.parametrize("any_word", [False, True])
async def test_the_order_tells_nothing_of_other_documents(cluster: OpenSearchClient, any_word: bool) -> None:
    chance = random.Random(3)
    texts = {
        f"{chance.choice('ab')}/{number}": " ".join(chance.choices(("late", "wind", "rain"), k=3))
        for number in range(60)
    }
    buckets = Bucket(cluster, 1), Bucket(cluster, 2)
    await buckets[0].fill(texts)
    await buckets[1].fill({key: text if key < "b" else "late late late" for key, text in texts.items()})
    readable, other = (KeyRange.below("a/"),), (KeyRange.below("b/"),)
    for sure, perhaps in ((readable, other), ((), ALL_KEYS)):
        for bounds in (BOUNDS, SearchBounds(ranked=5, judged=10)):
            answers = []
            for bucket in buckets:
                parts = await bucket.found("late wind", sure, perhaps, any_word=any_word, bounds=bounds)
                answers.append([([match for match in part.found if match.key < "b"], part.cut) for part in parts])
            assert answers[0] == answers[1]
            assert any(found for found, _ in answers[0])


async def test_an_opensearch_that_is_away_or_empty_is_no_empty_answer(
    server: OpenSearchServer, cluster: OpenSearchClient, caplog: pytest.LogCaptureFixture
) -> None:
    bucket = Bucket(cluster, 1)
    await bucket.fill({"a": "late"})
    server.is_away = True
    with pytest.raises(IndexNotReady, match="cannot be searched now"):
        await bucket.found("late")
    assert "503" in str(caplog.records[-1].__dict__["reason"])
    server.is_away = False
    stranger = OpenSearchClient(server.url, "anvil", "anvil:guess")
    with pytest.raises(OpenSearchFailed, match="401: check OPENSEARCH_CREDENTIALS"):
        await stranger.refresh()
    stranger.close()
    assert not await bucket.words.begin([bucket.index])
    server.lose_everything()
    assert await bucket.words.begin([bucket.index]) == {1}
    with pytest.raises(IndexNotReady, match="built anew"):
        await bucket.found("late")


async def test_the_most_that_a_search_may_ask_is_answered(cluster: OpenSearchClient) -> None:
    bucket = Bucket(cluster, 1)
    longest = "\U0010fff0" * 256
    dense = "".join(chr(0x4E00 + number) for number in range(1_000))
    many = dense + " " + " ".join(f"great wind{number}" for number in range(200))
    await bucket.fill({longest: many, 'a\n"\\\u2028': "great windy", "\uffee": "great wind7", "none": ""})
    assert len(keys_of((await bucket.found('"great w*"'))[0])) == 3
    assert keys_of((await bucket.found('"great wind199*"'))[0]) == [longest]
    assert keys_of((await bucket.found("great", (KeyRange.below("\U0010fff0"),)))[0]) == [longest]
    ranges = (*(KeyRange.of_key(f"b{number:04}") for number in range(MAX_RANGES - 1)), KeyRange.of_key(longest))
    for any_word, text in (
        (False, " ".join(f"wind{number}" for number in range(MAX_TERMS))),
        (True, " ".join(f"wind{number}*" for number in range(MAX_ANY_WORD_TERMS))),
        (False, dense),
        (False, f'"{dense[1 - MAX_OPEN_WORDS :]} gr*"'),
    ):
        assert keys_of((await bucket.found(text, ranges, any_word=any_word))[0]) == [longest]
    with pytest.raises(InvalidArgument, match="400 words in all"):
        await bucket.found(f'"{dense} gr*"', ranges)
