"""Splitting a text into overlapping passages that PostgreSQL can store with every word position.

A tsvector holds positions up to 16,383, and at most 255 of them for one word. The output is stored in indexes.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from dataplane.search.model.analysis import Token, tokens

MAX_WORDS: Final = 2_000
MAX_OCCURRENCES: Final = 255
"""The maximum number of occurrences of one word in a passage."""
OVERLAP: Final = 64
"""The number of words repeated from the previous passage, so that a phrase of this length lies within one passage."""
_CONTEXT: Final = 256
"""The number of characters after the last word that a passage stores for snippets."""
_MAX_BODY: Final = 64 * 1024
_MAX_STEP: Final = 80
"""The maximum number of characters stored from one word's start to the next, if a body exceeds `_MAX_BODY`."""


class Passage(NamedTuple):
    number: int
    """The index of the passage, starting at 0."""
    words: Sequence[Token]
    """The passage's tokens, with their positions in the whole text."""
    body: str
    is_last: bool

    @property
    def new_words(self) -> Sequence[Token]:
        """The words that the passage before does not have."""
        return self.words[OVERLAP:] if self.number else self.words


def passages(text: str) -> Iterator[Passage]:
    """Yield the passages of a text. There is at least one."""
    number = 0
    words: list[Token] = []
    counts: dict[str, int] = {}
    for token in tokens(text):
        count = counts.get(token.text, 0)
        if count == MAX_OCCURRENCES or len(words) == MAX_WORDS:
            yield Passage(number, words, _body(text, number, words), is_last=False)
            number, words = number + 1, words[-OVERLAP:]
            counts = Counter(word.text for word in words)
            count = counts[token.text]
        counts[token.text] = count + 1
        words.append(token)
    yield Passage(number, words, _body(text, number, words), is_last=True)


def _body(text: str, number: int, words: Sequence[Token]) -> str:
    if not words:
        return text[:_CONTEXT]
    start, end = words[0].start if number else 0, words[-1].end + _CONTEXT
    if end - start <= _MAX_BODY:
        return text[start:end]
    steps = pairwise([*(word.start for word in words), end])
    return "".join(text[at:to] if to - at <= _MAX_STEP else f"{text[at : at + _MAX_STEP]} " for at, to in steps)
