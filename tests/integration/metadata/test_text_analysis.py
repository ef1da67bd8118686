"""Text indexes on a real database: long documents, stems, the words of keys, and the report on missing text."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence

import pytest

from dataplane.contracts.objects import DeleteItem, ObjectVersion
from dataplane.errors import InvalidArgument
from dataplane.metadata.store import MetadataStore
from dataplane.search.model.languages import LANGUAGES
from dataplane.search.model.texts import MissingTextReason
from dataplane.search.postgres.stemmer import Stemmer
from tests.support.indexed_bucket import IndexedBucket, read_all
from tests.support.metadata import rows

FILLER = " ".join(f"w{number}" for number in range(5_000))


@pytest.fixture
async def bucket(store: MetadataStore, regional_url: str) -> AsyncIterator[IndexedBucket]:
    bucket = IndexedBucket(store, regional_url)
    yield bucket
    await bucket.searches.indexes.remove(bucket.record.id)


async def test_the_end_of_a_long_document_is_found_with_its_snippet(bucket: IndexedBucket) -> None:
    numbers = " ".join(f"n{number}" for number in range(50_000))  # More distinct words than one tsvector holds.
    ending = "notice INV-2026-0042 from bob@example.org: 合同终止, running late"
    await bucket.fill({"Annual-report.txt": f"opening {numbers} {ending}", "cats.txt": "the cat " * 300 + "the walrus"})
    for text, shown in {
        "INV-2026-0042": "INV-2026-0042",
        "bob@example.org": "bob@example.org",
        "同终": "合同终止",
        "run": "running late",
        "noti*": "notice",
        "annual notice": "notice",
        '"annual report"': "opening",
        "opening n49999": "opening",
    }.items():
        page = await bucket.page(text)
        assert [hit.key for hit in page.hits] == ["Annual-report.txt"] and not page.incomplete, text
        assert shown in page.snippets["Annual-report.txt"], text
    assert await bucket.found("opening -notice") == await bucket.found('"opening notice"') == []
    assert (await bucket.page('"the walrus"')).snippets["cats.txt"].endswith("the cat the walrus")


async def test_passages_go_with_their_document(bucket: IndexedBucket) -> None:
    await bucket.fill(dict.fromkeys(("replaced.txt", "deleted.txt", "kept.txt"), FILLER))
    index = await bucket.searches.index(bucket.record)
    stored = "SELECT DISTINCT key, generation FROM index_passage WHERE index_id = %s"
    await bucket.put({"replaced.txt": "short"})
    await bucket.store.delete(bucket.record, [DeleteItem("deleted.txt")])
    await bucket.build()
    assert rows(bucket.url, stored, [index.id]) == [("kept.txt", index.generation)]
    await bucket.fill({})
    assert rows(bucket.url, stored, [index.id]) == [("kept.txt", index.generation + 1)]
    await bucket.searches.indexes.remove(bucket.record.id)
    await bucket.build()
    assert rows(bucket.url, stored, [index.id]) == []


@pytest.mark.parametrize("filler", ["", FILLER], ids=["short", "long"])
async def test_words_match_by_stem_and_phrases_as_written(bucket: IndexedBucket, filler: str) -> None:
    texts = {"1": "The running walruses paid invoices", "2": "I run. The invoice is a résumé", "3": "What is it"}
    await bucket.fill({f"{key}.txt": f"{filler} {text}" for key, text in texts.items()})
    for text, expected in {
        "run": "12", "runs invoicing": "12", '"run"': "2", '"running walruses"': "1", '"run walrus"': "",
        "runn*": "1", '"the running wal*"': "1", "resumes": "2", "the -walrus": "2", 'the -"walrus"': "12",
        "what is": "3",
    }.items():  # fmt: skip
        assert await bucket.found(text) == [f"{key}.txt" for key in expected], text
    assert "walruses paid invoices" in (await bucket.page("invoice walrus")).snippets["1.txt"]
    assert (await bucket.page("run invoice")).document()["word_forms"] == ["invoices", "running"]
    assert [hit.key for hit in (await bucket.page("invoices")).hits] == ["1.txt", "2.txt"], "the typed form comes first"


@pytest.mark.parametrize(
    ("language", "text", "queries"),
    [
        ("german", "Die HÄUSER", ["Haus", "hauses", "Häusern"]),
        ("french", "Elles sont développées", ["développé", "DÉVELOPPER", "developpees"]),
        ("russian", "КРАСИВЫЕ Ёлки and invoices", ["красивый", "елка", "invoice"]),
        ("turkish", "İstanbul kitapları", ["kitap", "ISTANBUL"]),
    ],
)
async def test_other_languages(bucket: IndexedBucket, language: str, text: str, queries: list[str]) -> None:
    await bucket.fill({"a.txt": f"{'1 ' * 200}{text}"}, language=language)
    for query in queries:
        assert text in (await bucket.page(query)).snippets["a.txt"], query


async def test_every_language_has_a_dictionary(store: MetadataStore) -> None:
    for language in LANGUAGES[1:]:
        assert (await Stemmer(store.pool).stems(language, ["walrus", "морж"])).keys() == {"walrus", "морж"}


async def test_a_new_language_applies_when_its_generation_is_complete(bucket: IndexedBucket) -> None:
    await bucket.fill({"a.txt": "running", "b.txt": "running"})
    token = (await bucket.page("run", limit=1)).next_token
    await bucket.define(language="None")
    assert await bucket.found("runs") == ["a.txt", "b.txt"]
    await bucket.build()
    assert (await bucket.found("run"), await bucket.found("running")) == ([], ["a.txt", "b.txt"])
    with pytest.raises(InvalidArgument, match="begin without a token"):
        await bucket.page("run", token=token)
    with pytest.raises(InvalidArgument, match=r"klingon.*none, arabic, .* yiddish"):
        await bucket.define(language="klingon")


async def test_files_without_text_are_found_by_their_keys_and_reported(bucket: IndexedBucket) -> None:
    binary = "\0\1\2\3"
    await bucket.fill({"2026/QuarterlyBudgets.txt": "walrus", "cats.bin": binary, "dog.bin": binary, "own.bin": binary})
    assert await bucket.found("budget walrus 2026") == ["2026/QuarterlyBudgets.txt"]
    assert await bucket.found('"walrus 2026"') == []
    page = await bucket.page("cat")
    assert ([hit.key for hit in page.hits], page.snippets) == (["cats.bin"], {})

    async def all_but_own(versions: Sequence[ObjectVersion], _with_tags: bool) -> list[bool]:
        return [version.key != "own.bin" for version in versions]

    index = await bucket.searches.index(bucket.record)
    assert (await bucket.searches.report(index, read_all).page()).files == {}
    report = bucket.searches.report(index, all_but_own)
    assert await report.counts() == ({MissingTextReason.BINARY: 2}, True)
    assert [*(await report.page("binary")).files] == ["cats.bin", "dog.bin"]
