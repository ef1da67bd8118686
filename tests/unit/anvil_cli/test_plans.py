"""What is chosen, compared and cut into parts."""

from __future__ import annotations

from itertools import pairwise

import pytest

from anvil.s3.errors import UsageMistaken
from anvil_cli.patterns import Chosen, Rule
from anvil_cli.s3.client import Place
from anvil_cli.s3.locations import Local, Remote, location
from anvil_cli.s3.part_plan import LARGEST_OBJECT_BYTES, MOST_PARTS, SMALL_BYTES, spans
from anvil_cli.tree_diff import Entry, is_newer, pairs

NAMES = ["a.jpg", "b.txt", "node_modules/x.js", "sub/c.jpg"]


@pytest.mark.parametrize(
    ("rules", "left"),
    [
        ([], NAMES),
        ([Rule(True, "*.jpg")], ["a.jpg", "sub/c.jpg"]),
        ([Rule(False, "*"), Rule(True, "*.jpg")], ["a.jpg", "sub/c.jpg"]),
        ([Rule(False, "node_modules")], ["a.jpg", "b.txt", "sub/c.jpg"]),
        ([Rule(True, "*.jpg"), Rule(False, "sub/*")], ["a.jpg"]),
    ],
)
def test_patterns(rules: list[Rule], left: list[str]) -> None:
    assert list(filter(Chosen(rules), NAMES)) == left


@pytest.mark.parametrize(
    ("pattern", "matched", "unmatched"),
    [
        ("logs/", "a/logs/x", "a/logs"),
        ("/logs", "logs/x", "a/logs/x"),
        ("./logs", "logs", "a/logs"),
        ("a/logs", "a/logs/x/y", "a/logs2/x"),
        ("a/**/x", "a/x", "b/a/x"),
        ("photos [2020]", "photos [2020]/x", "photos [2021]/x"),
        ("\u00fc", "u\u0308/x", "u/x"),
    ],
)
def test_what_a_pattern_matches(pattern: str, matched: str, unmatched: str) -> None:
    assert list(filter(Chosen([Rule(True, pattern)]), (matched, unmatched))) == [matched]


def test_an_excluded_folder_is_entered_only_for_a_later_include() -> None:
    assert not Chosen([Rule(False, "a/*")]).reaches_into("a")
    assert Chosen([Rule(False, "a/*.log")]).reaches_into("a")
    assert Chosen([Rule(False, "a"), Rule(True, "*.jpg")]).reaches_into("a")


def test_the_largest_object_is_that_of_s3() -> None:
    assert [span.length for span in spans(LARGEST_OBJECT_BYTES)] == [5 << 30] * 10_000


@pytest.mark.parametrize("size", [1, SMALL_BYTES + 1, 1 << 40, LARGEST_OBJECT_BYTES])
def test_parts_cover_the_object(size: int) -> None:
    found = spans(size)
    assert len(found) <= MOST_PARTS
    assert all(one.start + one.length == other.start for one, other in pairwise(found))
    assert sum(span.length for span in found) == size


def test_two_trees_side_by_side() -> None:
    first = [Entry("a", 1, 5.9), Entry("b", 1, 5), Entry("d", 1, 9)]
    second = [Entry("a", 1, 5.1), Entry("c", 1, 5), Entry("d", 1, 5)]
    found = list(pairs(first, second))
    assert [(bool(pair.source), bool(pair.target)) for pair in found] == [
        (True, True),
        (True, False),
        (False, True),
        (True, True),
    ]
    assert [is_newer(pair.source, pair.target) for pair in found if pair.source and pair.target] == [False, True]


def test_places() -> None:
    aliases = {"work"}
    assert location("s3://b/k/l", aliases) == Remote("s3", Place("b", "k/l"))
    assert location("work:b/k", aliases) == Remote("work", Place("b", "k"))
    assert location("work:", aliases) == Remote("work", Place("", ""))
    assert [location(text, aliases) for text in ("./a:b", "c:/x", "x")] == [Local("./a:b"), Local("c:/x"), Local("x")]
    with pytest.raises(UsageMistaken, match=r"no alias 'wrok'.*\./wrok:b"):
        location("wrok:b", aliases)
