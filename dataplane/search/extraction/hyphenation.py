"""Restores the words that a typesetter divided at the end of a line."""

from __future__ import annotations

import re
from itertools import pairwise
from typing import Final

LINE_END_HYPHEN: Final = "\ufffe"
"""The character that PDFium puts in place of a hyphen and the line break after it."""
_DIVIDED: Final = re.compile(rf"\b\w++(?:{LINE_END_HYPHEN}\w++)+")
_UNMARKED: Final = re.compile(r"(?<=[^\W\d])[-\u2010] ?\n(?=[^\W\d])")
_COMPOUND: Final = re.compile(r"\w++(?:-\w++)*")


class Dehyphenator:
    """Rejoins divided words. It distinguishes "in-voice" from "well-known" by the document's spellings so far.

    If those are inconclusive, the less likely spelling is added to `alternatives`, so that both can be indexed.
    """

    def __init__(self) -> None:
        self._seen: set[str] = set()
        self.alternatives: list[str] = []

    def restore(self, page: str) -> str:
        page = _UNMARKED.sub(LINE_END_HYPHEN, page)
        for compound in set(_COMPOUND.findall(_DIVIDED.sub(" ", page).lower())):
            words = compound.split("-")
            self._seen.update(words, map("-".join, pairwise(words)))
        return _DIVIDED.sub(self._spelling, page).replace(LINE_END_HYPHEN, "-")

    def _spelling(self, divided: re.Match[str]) -> str:
        parts = divided[0].split(LINE_END_HYPHEN)
        joined, hyphenated = "".join(parts), "-".join(parts)
        is_word, is_compound = joined.lower() in self._seen, hyphenated.lower() in self._seen
        if is_word != is_compound:
            return joined if is_word else hyphenated
        continues = joined.isalpha() and (joined.isupper() or not parts[-1][0].isupper())
        self.alternatives.append(hyphenated if continues else joined)
        return joined if continues else hyphenated
