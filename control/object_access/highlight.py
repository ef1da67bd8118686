"""Highlights search terms in a snippet, using the same tokenizer as the index."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from itertools import groupby
from operator import itemgetter
from typing import NamedTuple

from dataplane.search.model.analysis import tokens
from dataplane.search.model.query_tree import QueryTerm


class SnippetSegment(NamedTuple):
    text: str
    is_match: bool


def highlight_terms(
    snippet: str, wanted: Iterable[QueryTerm], word_forms: Collection[str] = ()
) -> list[SnippetSegment]:
    """Split the snippet into the parts that match a word of the terms or one of its other forms, and the rest."""
    words = [word for term in wanted for word in term.words]
    flags = bytearray(len(snippet))
    for token in tokens(snippet):
        for word in words:
            if token.text in (word.text, *word_forms) or (word.prefix and token.text.startswith(word.text)):
                # In a script without spaces, a single character matches the bigram that starts with it.
                end = token.start + 1 if word.dense and word.prefix and len(word.text) == 1 else token.end
                flags[token.start : end] = b"\1" * (end - token.start)
    return [
        SnippetSegment("".join(character for character, _ in group), bool(is_match))
        for is_match, group in groupby(zip(snippet, flags, strict=True), key=itemgetter(1))
    ]
