"""The syntax of text queries."""

from __future__ import annotations

import pytest

from dataplane.errors import InvalidArgument
from dataplane.search.model.compiled_query import compile_query
from dataplane.search.model.query_tree import parse_tree
from dataplane.search.model.text_query import parse_text


def rendered(text: str, *, any_word: bool = False) -> str:
    tree = parse_tree(text, any_word=any_word)
    groups = ["|".join(term.tsquery() for term in group) for group in tree.required]
    return " ".join([*groups, *(f"!{term.tsquery()}" for term in tree.excluded)]).replace("'", "")


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("running OR walking", "(running)|(walking)"),
        ('late bill OR "past due" OR pay* -draft x', "(late) (bill)|(past <1> due)|(pay:*) (x) !(draft)"),
        ("(cat OR dog*) AND food", "(cat)|(dog:*) (food)"),
        ('this or that "OR" AND', "(this) (or) (that) (or) (and)"),
        ("a AND OR b", "(a) (and)|(b)"),
        ("“past due” -„Müller AG“ « très bien »", "(past <1> due) (tres <1> bien) !(muller <1> ag)"),
        ('「天気 予報」 "past du"*', "(天気 <2> 予報) (past <1> du:*)"),
        ("天 INV-2026", "(天:*) (inv <1> 2026)"),
    ],
)
def test_queries(text: str, expected: str) -> None:
    assert rendered(text) == expected


def test_any_word_makes_one_group() -> None:
    assert rendered("Café OR tea cafe -milk", any_word=True) == "(cafe)|(tea) !(milk)"


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        ("OR cat", "between two words"),
        ("cat OR", "between two words"),
        ("cat OR ?", "between two words"),
        ("cat OR OR dog", "between two words"),
        ("cat OR -dog", "cannot join an excluded word"),
        ("x -cat OR dog", "cannot join an excluded word"),
        ("(black cat) OR dog", "parentheses do not group"),
        ("dog OR (black cat)", "parentheses do not group"),
        ("-cat", "besides those that it excludes"),
        ("?! \u200b", "letters or digits"),
    ],
)
def test_mistakes_are_explained(text: str, advice: str) -> None:
    with pytest.raises(InvalidArgument, match=advice):
        parse_tree(text)


def test_a_word_can_stand_for_several_lexemes() -> None:
    [term] = parse_tree('"Cafés open"').terms
    assert term.tsquery(lambda word: [word.text, word.unfolded[:4]]) == "(('cafes' | 'café') <1> 'open')"


def test_old_generations_are_asked_with_accents() -> None:
    assert compile_query(parse_text("Résumé OR CV -Ёлка").tree_v1).exact == "(('résumé') | ('cv')) & !('ёлка')"
