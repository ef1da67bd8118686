"""Version 1 of the text analysis, which folds case but keeps accents. Pure.

Index generations that were built with it are searched with it until they are rebuilt, so its output must not change.

Chinese, Japanese, Korean, Thai and their like are written without spaces between words, or with few: there each pair of
neighbouring characters is a word, and what is searched for is a phrase of such pairs. The database gets finished words
with their positions, so its locale does not matter.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterator
from functools import cache
from typing import Final, NamedTuple

MAX_WORD: Final = 64
"""Characters; of a longer one the beginning counts."""
MAX_POSITION: Final = 16_383
MAX_POSITIONS: Final = 255
"""Of one word. These two are PostgreSQL's."""
MAX_BYTES: Final = 900_000
"""Of all words with their positions; PostgreSQL takes 1 MiB of them."""

# Thai, Lao, Myanmar, Khmer; radicals, kana, Hangul, Han.
_DENSE: Final = (
    "\u0e00-\u0eff\u1000-\u109f\u1100-\u11ff\u1780-\u17ff\u2e80-\u2fdf\u3005-\u3007\u3021-\u3029\u3031-\u3035"
    "\u3040-\u30fa\u30fc-\u30ff\u3130-\u318f\u31f0-\u31ff\u3400-\u4dbf\u4e00-\u9fff\ua960-\ua97f\uac00-\ud7ff"
    "\uf900-\ufaff\U0001b000-\U0001b16f\U00020000-\U0003ffff"
)
# Python counts no combining mark among the characters of words: accents, vowel signs of Hebrew, Arabic and India.
_MARKS: Final = (
    "\u0300-\u036f\u0483-\u0487\u0591-\u05bd\u05bf\u05c1\u05c2\u05c4\u05c5\u0610-\u061a\u064b-\u065f\u0670"
    "\u0900-\u0963\u0966-\u0df3\u0f18-\u0fbc\u200c\u200d"
)
WORD: Final = re.compile(f"(?P<dense>[{_DENSE}]+)|(?:[^\\W_{_DENSE}]|[{_MARKS}])+")

_PLAIN: Final = re.compile(f"([0-9a-z]{{1,{MAX_WORD}}})[0-9a-z]*")
"""The same in ASCII, cut to its length."""


_SHORT: Final = 2 * MAX_POSITIONS
"""Characters, of which every other one can begin a word."""
_FOLDED_OR_BLANK: Final = bytes(
    ord(each.lower() if each.isascii() and each.isalnum() else " ") for each in map(chr, range(256))
)


class Word(NamedTuple):
    text: str
    position: int
    alone: bool = False
    """Whether it is the last character of a run of dense ones, of which there are pairs as well."""


def fold(text: str) -> str:
    """What is the same to a reader: widths, ligatures, letter cases."""
    if text.isascii():
        return text.lower()
    return unicodedata.normalize("NFKC", unicodedata.normalize("NFKC", text).casefold())


def words(text: str) -> Iterator[Word]:
    """Of a folded text, in their order; positions begin with 1."""
    position = 0
    for found in WORD.finditer(text):
        run = found["dense"]
        if run is None:
            position += 1
            yield Word(found[0][:MAX_WORD], position)
            continue
        for place in range(len(run) - 1):
            position += 1
            yield Word(run[place : place + 2], position)
        position += 1
        yield Word(run[-1], position, alone=len(run) > 1)


def vector(text: str) -> str:
    """`text` as PostgreSQL's tsvector."""
    if text.isascii() and len(text) <= _SHORT:
        return _short_vector(text)
    folded = fold(text)
    places: dict[str, list[str]] = {}
    size = 0
    for word, position in _placed(folded):
        found = places.get(word)
        if found is None:
            found = places[word] = []
            size += len(word.encode()) + 8
        if len(found) < MAX_POSITIONS and (not found or position <= MAX_POSITION):
            found.append(str(min(position, MAX_POSITION)))
            size += 2
        if size > MAX_BYTES:
            break
    return " ".join(f"'{word}':{','.join(found)}" for word, found in places.items())


def _short_vector(text: str) -> str:
    """A tenth of the time: no word of so short a text has too many positions, and PostgreSQL unites those of one."""
    found = text.encode().translate(_FOLDED_OR_BLANK).split()
    return (_numbered(len(found)) % tuple(found)).decode()


@cache
def _numbered(count: int) -> bytes:
    """A format for so many words, which cuts each to its length."""
    return " ".join(f"'%.{MAX_WORD}s':{position}" for position in range(1, count + 1)).encode()


def _placed(text: str) -> Iterator[tuple[str, int]]:
    """`words` in a third of the time, where all are plain: most texts."""
    if text.isascii():
        for position, word in enumerate(_PLAIN.findall(text), 1):
            yield word, position
    else:
        for found in words(text):
            yield found.text, found.position
