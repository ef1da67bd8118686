"""Which keys a text finds without an index."""

from __future__ import annotations

import pytest

from dataplane.search.model.name_matching import fragments, matches, may_match
from dataplane.search.model.query_tree import parse_tree

KEY = "Ablage/2026/Stromrechnung-März_v12 finalDraft.pdf"


@pytest.mark.parametrize(
    "text",
    ["marz", "abl", "rechnung", "2026/strom", "12", "v12", "202*", "draft", '"final draft"', "finaldraft.pdf", KEY,
     "x OR pdf", "pdf -strom", 'pdf -"draft final"'],
)  # fmt: skip
def test_what_finds_a_key(text: str) -> None:
    tree = parse_tree(text)
    assert matches(tree, KEY) and may_match(fragments(tree), KEY)


@pytest.mark.parametrize("text", ["rom", "202", "1", '"strom"', '"draft final"', "pdf x", "pdf -draft", "rechnung*"])
def test_what_does_not(text: str) -> None:
    assert not matches(parse_tree(text), KEY)
