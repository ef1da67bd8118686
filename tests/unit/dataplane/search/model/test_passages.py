"""Passages stay within PostgreSQL's limits, and snippets show the best place of a passage."""

from __future__ import annotations

from collections import Counter

import pytest

from dataplane.search.model.analysis import tokens
from dataplane.search.model.compiled_query import compile_query
from dataplane.search.model.passages import MAX_OCCURRENCES, MAX_WORDS, passages
from dataplane.search.model.query_tree import parse_tree
from dataplane.search.model.snippets import SNIPPET_CHARACTERS, SnippetBuilder


@pytest.mark.parametrize(
    "text",
    ["", "a " * 1_000, " ".join(map(str, range(4_000))), "天気" * 600, f"a {'-' * 200_000} b {'c' * 200_000} d"],
    ids=["empty", "one word", "distinct words", "dense", "few words"],
)
def test_passages_have_every_word_within_their_limits(text: str) -> None:
    found = [*passages(text)]
    assert [word for passage in found for word in passage.new_words] == [*tokens(text)]
    assert [passage.is_last for passage in found] == [False] * (len(found) - 1) + [True]
    for passage in found:
        words = [word.text for word in passage.words]
        assert len(words) <= MAX_WORDS and max(Counter(words).values(), default=0) <= MAX_OCCURRENCES
        assert [word.text for word in tokens(passage.body)][: len(words)] == words
        assert len(passage.body) < 20_000


def snippet(query: str, body: str) -> str:
    cutter = SnippetBuilder(compile_query(parse_tree(query)).terms)
    return cutter.cut(cutter.scan(body), {}).text


def test_snippets_are_one_line_of_plain_text() -> None:
    found = snippet("invoice", "Dear Sir,\n" * 30 + "the <b>INVOICE</b>\x1b[31m is\tlate. " + "Regards. " * 50)
    assert "the <b>INVOICE</b> [31m is late." in found
    assert found.startswith("…") and found.endswith("…")
    assert len(found) <= SNIPPET_CHARACTERS + 2
    assert snippet("予報", "今日の天気予報です") == "今日の天気予報です"
    assert snippet("absent", "short text") == "short text"


@pytest.mark.parametrize("query", ['"late invoice"', "invoice late", "lat* invoice"])
def test_a_snippet_shows_the_terms_together(query: str) -> None:
    filler = "and so on " * 40
    assert "a late invoice" in snippet(query, f"late {filler} invoices {filler} invoice {filler} a late invoice")
