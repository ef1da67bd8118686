"""A parsed text query: its tree, and its form for index generations that use version 1 of the analysis."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace

from dataplane.search.model.analysis_v1 import WORD, fold, words
from dataplane.search.model.query_tree import QueryTerm, QueryTree, QueryWord, parse_tree


@dataclass(frozen=True, slots=True)
class TextQuery:
    tree: QueryTree
    """The query in the current analysis."""

    @property
    def tree_v1(self) -> QueryTree:
        """The query in version 1 of the analysis."""
        required = tuple(map(_in_version_1, self.tree.required))
        return replace(self.tree, required=required, excluded=_in_version_1(self.tree.excluded))


def parse_text(text: str, *, any_word: bool = False) -> TextQuery:
    """Parse a query. With `any_word`, one matching term is enough. Raises `InvalidArgument`."""
    return TextQuery(parse_tree(text, any_word=any_word))


def _in_version_1(terms: Iterable[QueryTerm]) -> tuple[QueryTerm, ...]:
    """Analyse the terms again with version 1. A term in which it finds no word keeps its words."""
    return tuple(replace(term, words=_words_in_version_1(term.typed) or term.words) for term in terms)


def _words_in_version_1(typed: str) -> tuple[QueryWord, ...]:
    folded = fold(typed)
    kept = [word for word in words(folded) if not word.alone]
    found = []
    for word in kept:
        match = WORD.match(word.text)
        dense = match is not None and match["dense"] is not None
        prefix = (dense and len(word.text) == 1) or (word is kept[-1] and folded.endswith("*"))
        found.append(QueryWord(word.text, word.text, word.position - kept[0].position, prefix, dense))
    return tuple(found)
