"""Builds the snippet of a search hit, which is the excerpt in which the most query terms occur close together.

The caller first scans the text, then looks up the stems of `SnippetScan.words_to_stem`, and finally calls `cut`.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from dataplane.search.model.analysis import Token, tokens
from dataplane.search.model.compiled_query import CompiledTerm
from dataplane.search.model.lexemes import Stems
from dataplane.search.model.query_tree import QueryWord

SNIPPET_CHARACTERS: Final = 240
"""The length of a snippet in characters."""
_BEFORE: Final = 60
"""The maximum number of characters before the first match in a snippet."""
_PADDING: Final = re.compile(r"[ \t\u00a0]{2,}")
"""Matches indentation and table padding, which would use up the length of a snippet."""


class SnippetScan(NamedTuple):
    body: str
    candidates: Mapping[int, Token]
    """The words that may be part of a match, by position."""

    @property
    def words_to_stem(self) -> set[str]:
        return {word.unfolded for word in self.candidates.values()}


class Snippet(NamedTuple):
    text: str
    word_forms: set[str]
    """The folded words of the text that match only by their stem."""


class _Match(NamedTuple):
    start: int
    end: int
    term: int


class SnippetBuilder:
    """Cuts the snippets for one query."""

    def __init__(self, terms: Sequence[CompiledTerm]) -> None:
        self._terms = terms
        self._phrases = [term.pieces[0] for term in terms]
        words = [word for phrase in self._phrases for word in phrase]
        stems = [stem for term in terms for stem in term.stems]
        patterns = {f"^{re.escape(word.text)}{'' if word.prefix else '$'}" for word in words}
        # Most stemmers only change the end of a word. Those for Arabic, Indonesian and Irish also remove prefixes.
        patterns |= {f"^{re.escape(stem[0])}|{re.escape(stem[:3])}" for stem in stems}
        self._may_match = re.compile("|".join(patterns)).search
        self._stems = frozenset(stems)
        self._typed = frozenset(word.text for word in words)
        self.needs_stems = bool(stems)

    def scan(self, body: str) -> SnippetScan:
        body = _PADDING.sub(" ", body)
        candidates: dict[int, Token] = {}
        stop = len(body)
        for token in tokens(body):
            if token.start >= stop:
                break
            if self._may_match(token.text):
                candidates[token.position] = token
                if len(self._phrases) == 1 and _phrase_start(self._phrases[0], candidates, token) is not None:
                    stop = min(stop, token.start + SNIPPET_CHARACTERS)
        return SnippetScan(body, candidates)

    def cut(self, scan: SnippetScan, stems: Stems, *, is_beginning: bool = True) -> Snippet:
        """Return one line of plain text. `is_beginning` says whether the scanned text begins the document."""
        body = scan.body
        start, end = self._best_span(self._matches(scan.candidates, stems))
        begin = max(0, start - min(_BEFORE, max(0, SNIPPET_CHARACTERS - (end - start))))
        if begin:
            begin = body.find(" ", begin, start) + 1 or begin
        cut = body[begin : begin + SNIPPET_CHARACTERS]
        line = " ".join((cut if cut.isprintable() else "".join(map(_printable, cut))).split())
        text = (
            f"{'' if is_beginning and not begin else '…'}{line}{'…' if begin + SNIPPET_CHARACTERS < len(body) else ''}"
        )
        shown = (token for token in scan.candidates.values() if begin <= token.start < begin + SNIPPET_CHARACTERS)
        forms = {token.text for token in shown if self._stems & {token.text, *stems.get(token.unfolded, ())}}
        return Snippet(text, forms - self._typed)

    def _matches(self, candidates: Mapping[int, Token], stems: Stems) -> list[_Match]:
        matches = []
        for token in candidates.values():
            forms = {token.text, *stems.get(token.unfolded, ())}
            for number, (term, phrase) in enumerate(zip(self._terms, self._phrases, strict=True)):
                start = _phrase_start(phrase, candidates, token) if forms.isdisjoint(term.stems) else token.start
                if start is not None:
                    matches.append(_Match(start, token.end, number))
        return sorted(matches)

    def _best_span(self, matches: Sequence[_Match]) -> tuple[int, int]:
        """Return the first span of a snippet's length with the highest score. Stop words count little, phrases most."""
        weights = [1 if term.is_stop_word else 100 * min(2, len(term.words)) for term in self._terms]
        best, span = 0, (0, 0)
        inside: Counter[int] = Counter()
        first = 0
        for last, match in enumerate(matches):
            inside[match.term] += 1
            while first < last and (
                match.end - matches[first].start > SNIPPET_CHARACTERS or inside[matches[first].term] > 1
            ):
                inside[matches[first].term] -= 1
                first += 1
            score = sum(weights[term] for term, count in inside.items() if count)
            if score > best:
                best, span = score, (matches[first].start, max(each.end for each in matches[first : last + 1]))
        return span


def _phrase_start(phrase: Sequence[QueryWord], candidates: Mapping[int, Token], last: Token) -> int | None:
    """Return the offset at which the phrase starts, if it ends with the token `last`."""
    origin = last.position - phrase[-1].offset
    for word in reversed(phrase):
        token = candidates.get(origin + word.offset)
        if token is None or not (token.text.startswith(word.text) if word.prefix else token.text == word.text):
            return None
    return candidates[origin].start


def _printable(character: str) -> str:
    return character if character.isprintable() else " "
