"""The words of a search stand out in snippets, and nothing of a snippet is lost."""

from __future__ import annotations

import pytest

from control.object_access.highlight import highlight_terms
from dataplane.search.model.query_tree import parse_tree


@pytest.mark.parametrize(
    ("snippet", "wanted", "shown"),
    [
        ("A Late invoice, later paid.", ["late", "invoice"], "A [Late] [invoice], later paid."),
        ("unpaid payments pay", ["pay*"], "unpaid [payments] [pay]"),
        ("is past due", ['"past due"', "-is"], "is [past] [due]"),
        ("МОСКВА und GRÖSSE", ["москва", "größe"], "[МОСКВА] und [GRÖSSE]"),
        ("東京都と京都の天気", ["京都"], "東[京都]と[京都]の天気"),
        ("<b>late</b>", ["late"], "<b>[late]</b>"),
        ("", ["late"], ""),
    ],
)
def test_words_are_marked(snippet: str, wanted: list[str], shown: str) -> None:
    parts = highlight_terms(snippet, parse_tree(" ".join(wanted)).terms)
    assert "".join(part.text for part in parts) == snippet
    assert "".join(f"[{part.text}]" if part.is_match else part.text for part in parts) == shown
