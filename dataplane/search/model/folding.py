"""Folding of words, so that spellings that differ only in case, accents or width compare equal.

Marks that make a different letter are kept: vowel signs of Indic scripts and Thai, Japanese voicing marks, and the
Cyrillic letters in `_DISTINCT`. The output is stored in indexes; changing it requires a new analysis version.
"""

from __future__ import annotations

import re
import unicodedata
from functools import lru_cache
from typing import Final

INVISIBLE: Final = (
    "\u00ad\u034f\u061c\u180b-\u180f\u200b-\u200f\u202a-\u202e\u2060-\u2064\u2066-\u2069\ufe00-\ufe0f\ufeff"
    "\U000e0100-\U000e01ef"
)
"""A character class of the soft hyphen, zero-width characters, direction marks and variation selectors."""

_INVISIBLE: Final = re.compile(f"[{INVISIBLE}]")
# Accents of Latin, Greek and Cyrillic; vowel points of Hebrew, Arabic and Syriac; the Arabic tatweel.
_OPTIONAL_MARK: Final = re.compile(
    "[\u0300-\u036f\u0483-\u0489\u1ab0-\u1aff\u1dc0-\u1dff\u20d0-\u20ff\ufe20-\ufe2f"
    "\u0591-\u05bd\u05bf\u05c1\u05c2\u05c4\u05c5\u05c7\ufb1e"
    "\u0610-\u061a\u0640\u064b-\u065f\u0670\u06d6-\u06dc\u06df-\u06e8\u06ea-\u06ed\u08d3-\u08ff\u0711\u0730-\u074a]"
)
_DISTINCT: Final = frozenset("\u0439\u0457\u045e")
"""The Cyrillic letters short i, yi and short u. They decompose, but are never typed without their accent."""
_VARIANTS: Final = {
    "æ": "ae", "œ": "oe", "þ": "th", "ð": "d", "ŋ": "n", "ə": "e", "\u0131": "i",
    # Arabic alef wasla, alef maksura and teh marbuta; Persian yeh and kaf.
    "\u0671": "\u0627", "\u0649": "\u064a", "\u0629": "\u0647", "\u06cc": "\u064a", "\u06a9": "\u0643",
    # Hebrew final letters, so that a word is also a prefix of its longer forms.
    "\u05da": "\u05db", "\u05dd": "\u05de", "\u05df": "\u05e0", "\u05e3": "\u05e4", "\u05e5": "\u05e6",
}  # fmt: skip
_LATIN_WITH_STROKE: Final = re.compile("LATIN SMALL LETTER ([A-Z]) WITH ")
"""Matches the names of letters such as ø, ł and đ, which Unicode does not decompose."""


def fold(text: str) -> str:
    """Return the text without differences of case, accents and width, and without invisible characters."""
    if text.isascii():
        return text.lower()
    return unicodedata.normalize("NFC", "".join(map(_fold_character, unicodedata.normalize("NFC", text))))


def lower(text: str) -> str:
    """Return the text in lower case with its accents, as stemmers expect it."""
    return unicodedata.normalize("NFKC", _INVISIBLE.sub("", text)).replace("İ", "i").lower()


@lru_cache(maxsize=8_192)
def _fold_character(character: str) -> str:
    if _INVISIBLE.match(character):
        return ""
    if character.lower() in _DISTINCT:
        return character.lower()
    # Marks go first, because case folding would turn the Greek iota subscript into a letter.
    bare = _without_marks(_without_marks(character).casefold())
    return "".join(map(_base_letter, bare))


def _without_marks(text: str) -> str:
    return _OPTIONAL_MARK.sub("", unicodedata.normalize("NFKD", text))


def _base_letter(character: str) -> str:
    if character.isdecimal():
        return str(unicodedata.decimal(character))
    if named := _LATIN_WITH_STROKE.match(unicodedata.name(character, "")):
        return named[1].lower()
    return _VARIANTS.get(character, character)
