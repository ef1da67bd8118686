"""What is chosen, compared and cut into parts."""

from __future__ import annotations

from itertools import pairwise

import pytest

from anvil.s3.client import ObjectPath
from anvil.s3.errors import UsageError
from anvil.s3.part_plan import MAX_OBJECT_BYTES, MAX_PARTS, SMALL_BYTES, plan_parts
from anvil_cli.patterns import FilterRule, NameFilter
from anvil_cli.s3.locations import LocalLocation, RemoteLocation, parse_location, parse_remote
from anvil_cli.tree_diff import TreeEntry, is_newer, pair_entries

NAMES = ["a.jpg", "b.txt", "node_modules/x.js", "sub/c.jpg"]


@pytest.mark.parametrize(
    ("rules", "left"),
    [
        ([], NAMES),
        ([FilterRule(True, "*.jpg")], ["a.jpg", "sub/c.jpg"]),
        ([FilterRule(False, "*"), FilterRule(True, "*.jpg")], ["a.jpg", "sub/c.jpg"]),
        ([FilterRule(False, "node_modules")], ["a.jpg", "b.txt", "sub/c.jpg"]),
        ([FilterRule(True, "*.jpg"), FilterRule(False, "sub/*")], ["a.jpg"]),
    ],
)
def test_patterns(rules: list[FilterRule], left: list[str]) -> None:
    assert list(filter(NameFilter(rules), NAMES)) == left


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
    assert list(filter(NameFilter([FilterRule(True, pattern)]), (matched, unmatched))) == [matched]


def test_an_excluded_folder_is_entered_only_for_a_later_include() -> None:
    assert not NameFilter([FilterRule(False, "a/*")]).may_match_below("a")
    assert NameFilter([FilterRule(False, "a/*.log")]).may_match_below("a")
    assert NameFilter([FilterRule(False, "a"), FilterRule(True, "*.jpg")]).may_match_below("a")


def test_the_largest_object_is_that_of_s3() -> None:
    assert [span.length for span in plan_parts(MAX_OBJECT_BYTES)] == [5 << 30] * 10_000


@pytest.mark.parametrize("size", [1, SMALL_BYTES + 1, 1 << 40, MAX_OBJECT_BYTES])
def test_parts_cover_the_object(size: int) -> None:
    found = plan_parts(size)
    assert len(found) <= MAX_PARTS
    assert all(one.start + one.length == other.start for one, other in pairwise(found))
    assert sum(span.length for span in found) == size


def test_two_trees_side_by_side() -> None:
    first = [TreeEntry("a", 1, 5.9), TreeEntry("b", 1, 5), TreeEntry("d", 1, 9)]
    second = [TreeEntry("a", 1, 5.1), TreeEntry("c", 1, 5), TreeEntry("d", 1, 5)]
    found = list(pair_entries(first, second))
    assert [(bool(pair.source), bool(pair.target)) for pair in found] == [
        (True, True),
        (True, False),
        (False, True),
        (True, True),
    ]
    assert [is_newer(pair.source, pair.target) for pair in found if pair.source and pair.target] == [False, True]


def test_places() -> None:
    aliases = {"work"}
    assert parse_location("s3://b/k/l", aliases) == RemoteLocation("s3", ObjectPath("b", "k/l"))
    assert parse_location("work:b/k", aliases) == RemoteLocation("work", ObjectPath("b", "k"))
    assert parse_location("work:", aliases) == RemoteLocation("work", ObjectPath("", ""))
    assert [parse_location(text, aliases) for text in ("./a:b", "c:/x", "x")] == [
        LocalLocation("./a:b"),
        LocalLocation("c:/x"),
        LocalLocation("x"),
    ]
    with pytest.raises(UsageError, match=r"no alias 'wrok'.*\./wrok:b"):
        parse_location("wrok:b", aliases)
    for text, corrected in (("work", "'work:'"), ("work/b/k", "'work:b/k'")):
        with pytest.raises(UsageError, match=corrected):
            parse_remote(text, aliases)
