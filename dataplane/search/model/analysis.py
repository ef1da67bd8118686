"""Splitting texts, keys and queries into folded words with their positions and offsets.

Chinese, Japanese, Korean, Thai and similar scripts ("dense" scripts) use few or no spaces. There, each pair of adjacent
characters is a token, and a query is a phrase of such pairs. The database receives finished tokens, so its locale does
not matter. The output is stored in indexes; changing it requires a new `VERSION`.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterator
from functools import cache, lru_cache
from itertools import chain, groupby, pairwise
from typing import Final, NamedTuple

from dataplane.search.model.folding import INVISIBLE, fold, lower

__all__ = ["MAX_WORD", "VERSION", "Token", "fold", "key_tokens", "tokens"]

VERSION: Final = 2
MAX_WORD: Final = 64
"""The maximum length of a word in characters. Longer words are truncated."""
MAX_JOINED_PARTS: Final = 4
"""The maximum number of adjacent parts of a word in a key that also match when typed as one word."""
_MAX_WORD_PIECES: Final = 2_048
"""The number of marks and letter groups after which a new word begins. No key or query has so many."""

# Thai, Lao, Myanmar and Khmer without their digits and punctuation; radicals, kana, Hangul and Han.
_DENSE: Final = (
    "\u0e01-\u0e3a\u0e40-\u0e4e\u0e81-\u0ece\u0edc-\u0edf\u1000-\u103f\u1050-\u108f\u1780-\u17d3\u17d7"
    "\u1100-\u11ff\u2e80-\u2fdf\u3005-\u3007\u3021-\u3029\u3031-\u3035\u3041-\u309a\u309d-\u309f\u30a1-\u30fa"
    "\u30fc-\u30ff\u3131-\u318e\u31f0-\u31ff\u3400-\u4dbf\u4e00-\u9fff\ua960-\ua97f\uac00-\ud7ff\uf900-\ufaff"
    "\uff66-\uffdc\U0001b000-\U0001b16f\U00020000-\U0003ffff"
)
_APOSTROPHES: Final = "\u02b9-\u02bc"
"""The apostrophe-like characters that Unicode classifies as letters. They separate words, as an apostrophe does."""
_LINE_BREAK: Final = "[ \t\u3000]*+(?:\r\n?|\n)[ \t\u3000]*+"
_ASCII_WORD: Final = re.compile("[0-9A-Za-z]+")
_KEY_PART: Final = re.compile("0+|A+(?!a)|Aa+|a+")
"""Matches one part in the shape of a word, where A is a capital, 0 is a digit and a is any other letter."""


class Token(NamedTuple):
    text: str
    """The folded word. It contains no spaces, quotes or operators."""
    position: int
    """The token's position, starting at 1. In dense scripts, each character takes one position."""
    start: int
    end: int
    """`start` and `end` are offsets into the original text."""
    unfolded: str
    """The word in lower case with its accents, for stemmers."""
    dense: bool = False
    alone: bool = False
    """Whether this is the last character of a dense run, which is also part of the preceding pair."""


class _Patterns(NamedTuple):
    run: re.Pattern[str]
    """Matches a word, or a run of dense characters, in the original text."""
    word: re.Pattern[str]
    """Matches a word in folded text."""
    cluster: re.Pattern[str]
    """Matches dense characters that are normalised together: a Hangul syllable, or a character with its marks."""


def tokens(text: str) -> Iterator[Token]:
    """Yield the tokens of an original, unfolded text in order."""
    if text.isascii():
        for position, found in enumerate(_ASCII_WORD.finditer(text), 1):
            word = found[0][:MAX_WORD].lower()
            yield Token(word, position, found.start(), found.end(), word)
        return
    position = 0
    for found in _patterns().run.finditer(text):
        start, end = found.span()
        if found["dense"] is None:
            for word, unfolded in _spellings(found[0][: 4 * MAX_WORD]):
                position += 1
                yield Token(word, position, start, end, unfolded)
            continue
        for token in _dense_tokens(found[0], start, position):
            position = token.position
            yield token


def key_tokens(key: str) -> list[Token]:
    """Return the tokens of an object key.

    If a word has parts, as `QuarterlyBudget2026` does, a second sequence of tokens follows, in which the key is split
    into those parts. Adjacent parts are also joined, at the position of the first. An unused position keeps phrases
    from spanning the two sequences.
    """
    whole = [*tokens(key)]
    parts = [[token] if token.dense else _parts(key, token) for token in whole]
    if all(len(each) == 1 for each in parts):
        return whole
    found, position = [*whole], whole[-1].position + 1
    for word in parts:
        for index, first in enumerate(word):
            position += 1
            text = unfolded = ""
            for last in word[index : index + MAX_JOINED_PARTS]:
                text, unfolded = (text + last.text)[:MAX_WORD], (unfolded + last.unfolded)[:MAX_WORD]
                found.append(Token(text, position, first.start, last.end, unfolded, first.dense, first.alone))
    return found


def _parts(key: str, token: Token) -> list[Token]:
    """Split a word where its case changes and between letters and digits."""
    written = key[token.start : token.end]
    if written.isdecimal() or (written.isalpha() and written[1:].islower()):
        return [token]
    parts, joined = _split(key, token.start, token.end)
    # A character that folds into several words, such as ½, gives each of them the same offsets. It is not split again.
    return parts if joined == token.text else [token]


@lru_cache(maxsize=1)  # The tokens of one span follow each other, and there can be thousands.
def _split(key: str, first: int, last: int) -> tuple[list[Token], str]:
    """Return the parts of `key[first:last]`, without positions, and their text as one word."""
    written = key[first:last]
    letters = [index for index, character in enumerate(written) if character.isalnum()]
    shape = "".join("0" if written[at].isdecimal() else "A" if written[at].isupper() else "a" for at in letters)
    starts = [first + letters[found.start()] for found in _KEY_PART.finditer(shape)]
    parts = [
        Token(word, 0, start, end, unfolded)
        for start, end in pairwise([*starts, last])
        for word, unfolded in _spellings(key[start:end])
    ]
    return parts, "".join(part.text for part in parts)[:MAX_WORD]


@lru_cache(maxsize=16_384)
def _spellings(written: str) -> tuple[tuple[str, str], ...]:
    """Return the folded and unfolded form of a word. A few characters fold into several words, or into none."""
    written = "".join(written.split())
    words = _patterns().word.findall(fold(written))
    if len(words) == 1:
        return ((words[0][:MAX_WORD], lower(written)[:MAX_WORD]),)
    return tuple((word[:MAX_WORD], word[:MAX_WORD]) for word in words)


def _dense_tokens(run: str, offset: int, position: int) -> Iterator[Token]:
    characters = _dense_characters(run, offset)
    last = next(characters)
    alone = False
    for following in characters:
        position += 1
        pair = last[0] + following[0]
        yield Token(pair, position, last[1], following[2], pair, True)
        last, alone = following, True
    yield Token(last[0], position + 1, last[1], last[2], last[0], True, alone)


def _dense_characters(run: str, offset: int) -> Iterator[tuple[str, int, int]]:
    """Yield each normalised character of a run with its offsets, skipping line breaks and invisible characters."""
    if run.isalpha() and unicodedata.is_normalized("NFKC", run):
        for start, character in enumerate(run, offset):
            yield character, start, start + 1
        return
    for found in _patterns().cluster.finditer(run):
        for character in unicodedata.normalize("NFKC", found[0]):
            yield character, offset + found.start(), offset + found.end()


@cache
def _patterns() -> _Patterns:
    """Compile the patterns on first use. Python's `\\w` lacks combining marks, and listing them takes some time."""
    marks = _mark_ranges()
    letter = f"[^\\W_{_APOSTROPHES}{_DENSE}]"
    # Each repetition of a group costs the regex engine about 200 bytes, so none may repeat without a limit. A dense run
    # therefore extends lazily to the first of its characters that no other follows.
    dense = f"[{_DENSE}]++(?s:.*?)(?<=[{_DENSE}])(?![{INVISIBLE}]*+(?:{_LINE_BREAK})?[{_DENSE}])"
    joint = f"(?:\u00ad{_LINE_BREAK}|[{INVISIBLE}]*+)"
    word = f"{letter}++(?:{joint}(?:{letter}++|(?![{_DENSE}])[{marks}])){{0,{_MAX_WORD_PIECES}}}"
    syllable = "[\u1100-\u115f][\u1160-\u11a7][\u11a8-\u11ff]?|[\uac00-\ud7a3][\u11a8-\u11ff]?"
    return _Patterns(
        re.compile(f"(?P<dense>{dense})|{word}"),
        re.compile(f"(?:[^\\W_{_APOSTROPHES}]|[{marks}])+"),
        re.compile(f"{syllable}|[{_DENSE}](?:(?![{INVISIBLE}])[{marks}\uff9e\uff9f]){{0,8}}"),
    )


def _mark_ranges() -> str:
    codes = chain(range(0x300, 0x3100), range(0xA600, 0xAC00), range(0xFB00, 0x12000), range(0x16A00, 0x1F000))
    marks = [code for code in codes if unicodedata.category(chr(code)).startswith("M")]
    runs = ([code for _, code in run] for _, run in groupby(enumerate(marks), lambda each: each[1] - each[0]))
    return "".join(f"{chr(run[0])}-{chr(run[-1])}" for run in runs)
