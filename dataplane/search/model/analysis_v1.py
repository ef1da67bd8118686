"""Version 1 of the text analysis, which folds case but keeps accents.

Index generations that were built with it are searched with it until they are rebuilt, so its output must not change.

Chinese, Japanese, Korean, Thai and similar scripts use few or no spaces. In them, each pair of adjacent characters is a
word, and a query is a phrase of such pairs. The database receives finished words with their positions, so its locale
does not matter.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterator
from functools import cache
from typing import Final, NamedTuple

MAX_WORD: Final = 64
"""The maximum length of a word in characters. Longer words are truncated."""
MAX_POSITION: Final = 16_383
MAX_POSITIONS: Final = 255
"""PostgreSQL's limits on the highest position and on the number of positions per word."""
MAX_BYTES: Final = 900_000
"""The maximum size of all words with their positions. PostgreSQL accepts up to 1 MiB."""

# Thai, Lao, Myanmar, Khmer; radicals, kana, Hangul, Han.
_DENSE: Final = (
    "\u0e00-\u0eff\u1000-\u109f\u1100-\u11ff\u1780-\u17ff\u2e80-\u2fdf\u3005-\u3007\u3021-\u3029\u3031-\u3035"
    "\u3040-\u30fa\u30fc-\u30ff\u3130-\u318f\u31f0-\u31ff\u3400-\u4dbf\u4e00-\u9fff\ua960-\ua97f\uac00-\ud7ff"
    "\uf900-\ufaff\U0001b000-\U0001b16f\U00020000-\U0003ffff"
)
# Python's word class excludes combining marks, such as accents and Hebrew, Arabic and Indic vowel signs.
_MARKS: Final = (
    "\u0300-\u036f\u0483-\u0487\u0591-\u05bd\u05bf\u05c1\u05c2\u05c4\u05c5\u0610-\u061a\u064b-\u065f\u0670"
    "\u0900-\u0963\u0966-\u0df3\u0f18-\u0fbc\u200c\u200d"
)
WORD: Final = re.compile(f"(?P<dense>[{_DENSE}]+)|(?:[^\\W_{_DENSE}]|[{_MARKS}])+")

_PLAIN: Final = re.compile(f"([0-9a-z]{{1,{MAX_WORD}}})[0-9a-z]*")
"""Matches a word in folded ASCII text, and captures its first `MAX_WORD` characters."""


_SHORT: Final = 2 * MAX_POSITIONS
"""The text length up to which no word can exceed `MAX_POSITIONS`. Each word takes at least two characters."""
_FOLDED_OR_BLANK: Final = bytes(
    ord(each.lower() if each.isascii() and each.isalnum() else " ") for each in map(chr, range(256))
)


class Word(NamedTuple):
    text: str
    position: int
    alone: bool = False
    """Whether this is the last character of a dense run, which is also part of the preceding pair."""


def fold(text: str) -> str:
    """Return the text with character widths, ligatures and letter case normalised."""
    if text.isascii():
        return text.lower()
    return unicodedata.normalize("NFKC", unicodedata.normalize("NFKC", text).casefold())


def words(text: str) -> Iterator[Word]:
    """Yield the words of a folded text in order. Positions start at 1."""
    position = 0
    for found in WORD.finditer(text):
        run = found["dense"]
        if run is None:
            position += 1
            yield Word(found[0][:MAX_WORD], position)
            continue
        for index in range(len(run) - 1):
            position += 1
            yield Word(run[index : index + 2], position)
        position += 1
        yield Word(run[-1], position, alone=len(run) > 1)


def vector(text: str) -> str:
    """Return the text as a PostgreSQL tsvector."""
    if text.isascii() and len(text) <= _SHORT:
        return _short_vector(text)
    folded = fold(text)
    positions: dict[str, list[str]] = {}
    size = 0
    for word, position in _positioned_words(folded):
        found = positions.get(word)
        if found is None:
            found = positions[word] = []
            size += len(word.encode()) + 8
        if len(found) < MAX_POSITIONS and (not found or position <= MAX_POSITION):
            found.append(str(min(position, MAX_POSITION)))
            size += 2
        if size > MAX_BYTES:
            break
    return " ".join(f"'{word}':{','.join(found)}" for word, found in positions.items())


def _short_vector(text: str) -> str:
    """Return the tsvector of a short ASCII text, ten times faster than the general path.

    No word of such a text has too many positions, and PostgreSQL merges the entries of a repeated word.
    """
    found = text.encode().translate(_FOLDED_OR_BLANK).split()
    return (_vector_template(len(found)) % tuple(found)).decode()


@cache
def _vector_template(count: int) -> bytes:
    """Return a tsvector format string for `count` words, which truncates each to `MAX_WORD` characters."""
    return " ".join(f"'%.{MAX_WORD}s':{position}" for position in range(1, count + 1)).encode()


def _positioned_words(text: str) -> Iterator[tuple[str, int]]:
    """Yield each word with its position. For ASCII text, the common case, this is three times faster than `words`."""
    if text.isascii():
        for position, word in enumerate(_PLAIN.findall(text), 1):
            yield word, position
    else:
        for found in words(text):
            yield found.text, found.position
