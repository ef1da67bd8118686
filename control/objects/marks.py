"""Which parts of a snippet are the words that were searched for. Pure; letters and scripts are those of the index."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import groupby
from operator import itemgetter
from typing import NamedTuple

from dataplane.indexes.analysis_v1 import WORD, fold


class Part(NamedTuple):
    text: str
    is_match: bool


def marked(snippet: str, wanted: Iterable[str]) -> list[Part]:
    """`wanted`: words, phrases in quotes and beginnings with a star, as they were typed."""
    whole: set[str] = set()
    beginnings: list[str] = []
    dense: list[str] = []
    for piece in wanted:
        if piece.startswith("-"):
            continue
        found = list(WORD.finditer(fold(piece)))
        for place, word in enumerate(found):
            if word["dense"] is not None:
                dense.append(word[0])
            elif place == len(found) - 1 and piece.rstrip('"').endswith("*"):
                beginnings.append(word[0])
            else:
                whole.add(word[0])
    flags = bytearray(len(snippet))
    for run in WORD.finditer(snippet):
        text, start, end = fold(run[0]), run.start(), run.end()
        if run["dense"] is not None:
            places = [(start + at, min(start + at + length, end)) for at, length in _places(text, dense)]
        else:
            places = [(start, end)] if text in whole or text.startswith(tuple(beginnings)) else []
        for first, last in places:
            flags[first:last] = b"\1" * (last - first)
    return [
        Part("".join(character for character, _ in group), bool(is_match))
        for is_match, group in groupby(zip(snippet, flags, strict=True), key=itemgetter(1))
    ]


def _places(text: str, wanted: Iterable[str]) -> Iterator[tuple[int, int]]:
    """In a script without spaces: where, and how long."""
    for each in wanted:
        at = text.find(each)
        while at >= 0:
            yield at, len(each)
            at = text.find(each, at + len(each))
