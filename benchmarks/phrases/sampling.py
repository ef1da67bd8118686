"""Draws random phrases from a text and recognises them in snippets, independently of Anvil's text analysis."""

from __future__ import annotations

import random
import re
import unicodedata
from collections.abc import Iterator
from typing import Final

WORDS: Final = 4
"""The length of a phrase. Two Chinese or Japanese characters count as one word."""

_CJK: Final = "\u3005\u3041-\u3096\u30a1-\u30fa\u30fc\u3400-\u9fff"
_WORD: Final = re.compile(f"[{_CJK}]{{1,2}}|[^\\W_{_CJK}]+")
_PARAGRAPH_BREAK: Final = re.compile(r"\n\s*\n|\f")
_CJK_LINE_BREAK: Final = re.compile(f"(?<=[{_CJK}]) *\n *(?=[{_CJK}])")
_QUOTES: Final = re.compile('["“”„«»「」『』]')


def draw_phrases(text: str, count: int, chance: random.Random) -> list[str]:
    """Return phrases as a reader would type them. They may cross lines and punctuation, but not paragraphs."""
    drawn = chance.sample([*_all_phrases(text)], count)
    return [" ".join(_QUOTES.sub(" ", _CJK_LINE_BREAK.sub("", phrase)).split()) for phrase in drawn]


def shows(snippet: str, phrase: str) -> bool:
    """Return whether the snippet has all letters and digits of the phrase, with no others between them."""
    return _letters(phrase) in _letters(snippet)


def _all_phrases(text: str) -> Iterator[str]:
    for paragraph in _PARAGRAPH_BREAK.split(text):
        words = [*_WORD.finditer(paragraph)]
        for first, last in zip(words, words[WORDS - 1 :], strict=False):
            yield paragraph[first.start() : last.end()]


def _letters(text: str) -> str:
    return "".join(filter(str.isalnum, unicodedata.normalize("NFKC", text).casefold()))
