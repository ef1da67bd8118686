"""Matching a text query against an object key, for searches that have no index.

Names are matched more loosely than indexed text, as people expect of a file manager. A plain word also matches the
beginning of a word of the key and, from `MIN_INFIX` letters on, any part of one. Numbers, quoted phrases and excluded
words must match whole words.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Final

from dataplane.search.model.analysis import fold, key_tokens
from dataplane.search.model.query_tree import QueryTerm, QueryTree, QueryWord

MIN_INFIX: Final = 4


def fragments(tree: QueryTree) -> list[list[str]]:
    """Return groups of strings such that the folded form of every matching key contains one string of each group."""
    return [[max((word.text for word in term.words), key=len) for term in group] for group in tree.required]


def may_match(groups: Sequence[Sequence[str]], key: str) -> bool:
    """Return whether the key has the `fragments` of a query. This is much cheaper than `matches`."""
    folded = fold(key)
    return all(any(fragment in folded for fragment in group) for group in groups)


def matches(tree: QueryTree, key: str) -> bool:
    words: defaultdict[int, list[str]] = defaultdict(list)
    for token in key_tokens(key):
        words[token.position].append(token.text)
    if any(_occurs(term, words, loosely=False) for term in tree.excluded):
        return False
    return all(any(_occurs(term, words, loosely=not term.quoted) for term in group) for group in tree.required)


def _occurs(term: QueryTerm, words: Mapping[int, Sequence[str]], *, loosely: bool) -> bool:
    *leading, last = term.words
    loosely = loosely and not last.text.isdecimal()
    if loosely and not leading and not last.prefix and len(last.text) >= MIN_INFIX:
        return any(last.text in text for texts in words.values() for text in texts)
    starts = [*words]
    for word in term.words:
        as_prefix = word.prefix or (loosely and word is last)
        starts = [start for start in starts if _is_among(word, words.get(start + word.offset, ()), as_prefix=as_prefix)]
    return bool(starts)


def _is_among(word: QueryWord, texts: Sequence[str], *, as_prefix: bool) -> bool:
    return any(text.startswith(word.text) for text in texts) if as_prefix else word.text in texts
