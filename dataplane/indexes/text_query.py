"""A parsed text query: its tree, and its form for index generations that use version 1 of the analysis. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Final

from dataplane.indexes.analysis_v1 import WORD, fold, words
from dataplane.indexes.query_tree import QueryTree, QueryWord, Term, parse_tree

SNIPPET: Final = 240
"""Characters."""
_BEFORE: Final = 60
"""Of them that many stand before the first word that was found."""


@dataclass(frozen=True, slots=True)
class TextQuery:
    tree: QueryTree
    """The query in the current analysis. All other fields use version 1."""
    condition: str
    """As PostgreSQL's tsquery; nothing of it comes from the text but letters, digits and marks."""
    anywhere: str
    """The same words wherever they stand, and without what is excluded: so much an index of words can tell."""
    beginnings: tuple[str, ...]
    """Of the words that a snippet shows."""
    any_of: tuple[str, ...] = ()
    """The words and phrases, where one is enough; else none. `beginnings` has one for each."""
    without: str = ""
    """The end of `condition` then: what must not occur."""

    def showing(self, terms: Collection[str]) -> TextQuery:
        """Snippets show only these of `any_of`."""
        beginnings = zip(self.any_of, self.beginnings, strict=True)
        return replace(self, beginnings=tuple(first for term, first in beginnings if term in terms))

    def snippet(self, body: str) -> str:
        """The part of `body` around the first word that was found, as plain text in one line."""
        start = next(self._places(body), 0)
        begin = max(0, start - _BEFORE)
        if begin:
            begin = body.find(" ", begin, start) + 1 or begin
        cut = body[begin : begin + SNIPPET]
        line = " ".join("".join(each if each.isprintable() else " " for each in cut).split())
        return f"{'…' if begin else ''}{line}{'…' if begin + SNIPPET < len(body) else ''}"

    def _places(self, body: str) -> Iterator[int]:
        for found in WORD.finditer(body):
            text = fold(found[0])
            if found["dense"] is None:
                if text.startswith(self.beginnings):
                    yield found.start()
            elif (place := min((at for each in self.beginnings if (at := text.find(each)) >= 0), default=-1)) >= 0:
                yield found.start() + place


def parse_text(text: str, *, any_word: bool = False) -> TextQuery:
    """Parse a query. With `any_word`, one matching term is enough. Raises `InvalidArgument`."""
    tree = parse_tree(text, any_word=any_word)
    groups = [_in_version_1(group) for group in tree.required]
    terms = [term for group in groups for term in group]
    without = "".join(f" & !{term.tsquery()}" for term in _in_version_1(tree.excluded))
    condition = " & ".join(_either([term.tsquery() for term in group]) for group in groups)
    anywhere = " & ".join(_either([term.tsquery(anywhere=True) for term in group]) for group in groups)
    beginnings = tuple(term.words[0].text for term in terms)
    if any_word:
        return TextQuery(tree, condition + without, anywhere, beginnings, tuple(map(Term.tsquery, terms)), without)
    return TextQuery(tree, condition + without, anywhere, beginnings)


def _either(alternatives: list[str]) -> str:
    return alternatives[0] if len(alternatives) == 1 else f"({' | '.join(alternatives)})"


def _in_version_1(terms: Iterable[Term]) -> list[Term]:
    """Analyse the terms again with version 1. A term in which it finds no word keeps its words."""
    return [replace(term, words=_words_in_version_1(term.typed) or term.words) for term in terms]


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
