"""What people type into the console's search box becomes a query that the store takes."""

from __future__ import annotations

import random
from typing import Any

import pytest

from control.object_access.search_box import parse_search_box
from dataplane.errors import InvalidArgument
from dataplane.search.query import parse_query

MEGABYTE = 1024**2


@pytest.mark.parametrize(
    ("typed", "text", "conditions"),
    [
        ("late invoice", "late invoice", []),
        ('"past due" -draft pay*', '"past due" -draft pay*', []),
        ("late team:blue invoice", "late invoice", [{"team": {"$like": "blue"}}]),
        ('team:"deep blue" -stage:draft', "", [{"team": {"$like": "deep blue"}}, {"stage": {"$notLike": "draft"}}]),
        ("tag:size:XL größe:groß", "", [{"tag:size": {"$like": "XL"}}, {"größe": {"$like": "groß"}}]),
        ('"due date":2026-01-31 tag:b*', "", [{"due date": {"$eq": "2026-01-31"}}, {"tag:*": {"$like": "b*"}}]),
        ("content_type:image/*", "", [{"content_type": {"$startsWith": "image/"}}]),
        ("pages>=10 x-amz-meta-pages<7.5", "", [{"pages": {"$gte": 10}}, {"x-amz-meta-pages": {"$lt": 7.5}}]),
        ("size>1mib size<=2.5GB", "", [{"size": {"$gt": MEGABYTE}}, {"size": {"$lte": 2_500_000_000}}]),
        ("size:0 -size>20", "", [{"size": {"$eq": 0}}, {"size": {"$lte": 20}}]),
        ("modified:2026-12 modified<=2026", "", [{"modified": {"$eq": "2026-12"}}, {"modified": {"$lte": "2026"}}]),
        ("cat OR dog “due at:noon”", "cat OR dog \"due at:noon\"", []),
        ("modified<2026-01-31T12:00:00Z", "", [{"modified": {"$lt": "2026-01-31T12:00:00Z"}}]),
        ("see https://example.com at 12:30", "see https://example.com at 12:30", []),
    ],
)  # fmt: skip
def test_words_and_conditions_are_told_apart(typed: str, text: str, conditions: list[Any]) -> None:
    found = parse_search_box(typed)
    assert (found.text, found.conditions, found.suffix) == (text, conditions, "")
    parse_query(found.document())


def test_an_ending_is_no_word() -> None:
    found = parse_search_box("invoice *.pdf")
    assert (found.text, found.suffix) == ("invoice", ".pdf")


@pytest.mark.parametrize(
    ("typed", "named"),
    [
        ("size>big", "big"),
        ("size:1zb", "1zb"),
        ("*.pdf *.txt", "*.pdf *.txt"),
    ],
)
def test_mistakes_are_named(typed: str, named: str) -> None:
    with pytest.raises(InvalidArgument) as refused:
        parse_search_box(typed)
    assert named in str(refused.value)


def test_anything_can_be_typed() -> None:
    chance = random.Random(15)
    for _ in range(5_000):
        typed = "".join(chance.choices('ab1 -*:=<>!"./ü京\t%', k=chance.randint(0, 24)))
        try:
            parse_query(parse_search_box(typed).document())
        except InvalidArgument:
            continue
