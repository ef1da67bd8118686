"""Text queries, and the analysis of texts and keys: whoever may search or upload writes them."""

from __future__ import annotations

import re
from contextlib import suppress

from control.object_access.highlight import highlight_terms
from control.object_access.search_box import parse_search_box
from dataplane.errors import InvalidArgument
from dataplane.search.model.analysis import MAX_WORD, key_tokens, tokens
from dataplane.search.model.name_matching import matches
from dataplane.search.model.text_query import parse_text
from dataplane.search.postgres.object_filters import FilterSql
from dataplane.search.query import parse_query
from tests.fuzz.target import Target

_UNSAFE = re.compile(r"[\s\x00-/:-@\[-`{-\x7f]")
"""Words are put into tsqueries and regular expressions without escaping."""


def run_query(data: bytes) -> None:
    typed, _, key = data.decode(errors="replace").partition("\0")
    with suppress(InvalidArgument):
        FilterSql(parse_query(parse_search_box(typed).document()).filter)
    for any_word in (False, True):
        try:
            tree = parse_text(typed, any_word=any_word).tree
        except InvalidArgument:
            continue
        assert tree.required and all(tree.required)
        for term in (*tree.terms, *tree.excluded):
            assert term.words and not any(_UNSAFE.search(word.text) for word in term.words)
        matches(tree, key[:1_024])
        assert "".join(part.text for part in highlight_terms(key[:240], tree.terms)) == key[:240]


def run_analysis(data: bytes) -> None:
    text = data.decode(errors="replace")
    found = [*tokens(text)]
    assert [token.position for token in found] == [*range(1, len(found) + 1)]
    for token in (*found, *key_tokens(text[:1_024])):
        assert 0 < len(token.text) <= MAX_WORD and not _UNSAFE.search(token.text), token
        assert 0 <= token.start < token.end <= len(text), token


def _seeds() -> list[bytes]:
    texts = (
        'late invoice OR bill -draft "past due" pay*\0reports/LateInvoice2026.pdf',
        "“Résumé” OR 合同终止 modified<=2026-12-26 size>1mb *.pdf\0Ёлка/ΑΘΗΝΑ-İstanbul.txt",
        "مُحَمَّد עִבְרִית हिन्दी ไทย 서울 ｶﾞｲﾄﾞ ½ ﷺ\0hy\u00adphen 合同\n终止",
    )
    return [text.encode() for text in texts]


_WORDS = tuple(
    word.encode() for word in (" OR ", " AND ", '"', " -", "*", "(", ")", "«", "\u0301", "\u200d", "\u00ad\n", "\u3099")
)

TARGETS = (Target("search_query", run_query, _seeds, _WORDS), Target("search_words", run_analysis, _seeds, _WORDS))
