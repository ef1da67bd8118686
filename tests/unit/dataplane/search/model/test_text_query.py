"""Version 1 of the analysis: words of any script, and what people type."""

from __future__ import annotations

import pytest

from dataplane.errors import InvalidArgument
from dataplane.search.model.analysis_v1 import fold, vector, words
from dataplane.search.model.compiled_query import compile_query
from dataplane.search.model.text_query import parse_text


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("Late-invoice, snake_case 3.14", "late invoice snake case 3 14"),
        ("МОСКВА Éclair GRÖSSE größe ﬁn", "москва éclair grösse grösse fin"),
        ("हिन्दी עִבְרִית", "हिन्दी עִבְרִית"),
        ("天気です", "天気 気で です す"),
        ("서울특별 A", "서울 울특 특별 별 a"),
        ("ไทย 水", "ไท ทย ย 水"),
    ],
)
def test_words(text: str, expected: str) -> None:
    assert [word.text for word in words(fold(text))] == fold(expected).split()
    assert [word.position for word in words(fold(text))] == list(range(1, len(expected.split()) + 1))


def test_a_vector_has_its_bounds() -> None:
    assert vector("b a b") == "'b':1 'a':2 'b':3"
    assert len(vector(" ".join(map(str, range(400_000))))) < 1_500_000
    assert vector("a " * 1000).count(",") == 254
    assert vector("a " * 255).count(":") == 255
    assert vector(f"b {'z' * 99}") == f"'b':1 '{'z' * 64}':2"


@pytest.mark.parametrize(
    ("text", "condition"),
    [
        ("late Invoice", "('late') & ('invoice')"),
        ('"late invoice" -draft', "('late' <1> 'invoice') & !('draft')"),
        ("pay* 3.14", "('pay':*) & ('3' <1> '14')"),
        ("天気予報", "('天気' <1> '気予' <1> '予報')"),
        ("天", "('天':*)"),
        ('"天気 good"', "('天気' <2> 'good')"),
        ('x "unfinished', "('x') & ('unfinished')"),
        ("it's & | ! ( :* x", "('it' <1> 's') & ('x')"),
    ],
)
def test_what_people_type(text: str, condition: str) -> None:
    assert compile_query(parse_text(text).tree_v1).exact == condition


def test_one_word_may_be_enough() -> None:
    found = parse_text('What is a "late invoice" -draft, what?', any_word=True)
    assert compile_query(found.tree_v1).exact == "(('what') | ('is') | ('a') | ('late' <1> 'invoice')) & !('draft')"
    assert len(parse_text(" ".join(map(str, range(64))), any_word=True).tree_v1.terms) == 64
    with pytest.raises(InvalidArgument, match="at most 64"):
        parse_text(" ".join(map(str, range(65))), any_word=True)


@pytest.mark.parametrize("text", ["", " ", "-draft", "!?", "a " * 33, "x" * 2000])
def test_what_cannot_be_searched(text: str) -> None:
    with pytest.raises(InvalidArgument):
        parse_text(text)
