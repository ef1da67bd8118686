"""Matches the wildcard and variable patterns used in policy resources, actions and condition values.

`*` matches any number of characters, and `?` matches one. `${aws:username}` is replaced by the request's value, and
`${aws:username, 'nobody'}` adds a default. `${*}`, `${?}` and `${$}` stand for the literal characters.
"""

from __future__ import annotations

import enum
import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import lru_cache
from typing import Final

from dataplane.access.policy.catalog import VARIABLES, actions_for_key, normalize_key
from dataplane.errors import MalformedPolicy


class UnresolvedCondition(enum.Enum):
    """A marker that a request returns for a condition key whose values are not available."""

    SETTLED = "decided in another step"
    """The key is checked in another step and does not block this one.

    For example, an upload's parts rely on the check made when the upload started.
    """
    UNKNOWN = "cannot be known"
    """The value cannot be determined. The condition fails in Allow statements and holds in Deny statements."""


ConditionLookup = Callable[[str], tuple[str, ...] | UnresolvedCondition | None]
"""A function that returns a request's values for a normalized condition key, or None if the key is absent."""


class Synonyms(tuple[str, ...]):
    """The names of a single value, starting with the present one. A condition may use any of them."""

    __slots__ = ()


class Wildcard(enum.Enum):
    ANY = "*"
    ONE = "?"


@dataclass(frozen=True, slots=True)
class Variable:
    key: str
    default: str | None = None

    def value(self, values: ConditionLookup) -> str | None:
        found = values(self.key)
        if isinstance(found, tuple) and (len(found) == 1 or isinstance(found, Synonyms)):
            return found[0]
        return self.default


Token = str | Wildcard | Variable

_TOKEN: Final = re.compile(r"\$\{([^{}]*)\}|([*?])|([^*?$]+)|(\$)(?!\{)")
_VARIABLE: Final = re.compile(r"\s*([^\s,]+)\s*(?:,\s*'([^']*)'\s*)?")


PatternPiece = str | tuple[str, ...]
"""The part of a pattern between two `*`: a literal, or a tuple of literals that are separated by `?`."""


class PolicyPattern:
    """A compiled pattern. `wildcards` and `variables` select whether that syntax is interpreted or taken literally."""

    __slots__ = ("_pieces", "_text", "tokens")

    def __init__(self, text: str, *, wildcards: bool, variables: bool) -> None:
        self.tokens = _tokens(text, wildcards=wildcards, variables=variables)
        self._text = "".join(map(str, self.tokens)) if self.is_fixed else None
        self._pieces = _pieces(self.tokens)
        """The pattern with variables treated as `*`, which matches a superset of any resolved form."""

    @property
    def is_fixed(self) -> bool:
        """Whether the pattern is a literal without wildcards or variables."""
        return all(isinstance(token, str) for token in self.tokens)

    def text(self, values: ConditionLookup) -> str | None:
        """Resolve a pattern without wildcards for a request. Return None if a variable has no value."""
        if self._text is not None:
            return self._text
        resolved = _resolve(self.tokens, values)
        return None if resolved is None else "".join(map(str, resolved))

    def matches(self, text: str, values: ConditionLookup) -> bool:
        """Return whether the pattern matches the whole text. It never matches if a variable has no value."""
        if self._text is not None:
            return text == self._text
        if not _match(self._pieces, text):
            return False
        if not any(isinstance(token, Variable) for token in self.tokens):
            return True
        resolved = _resolve(self.tokens, values)
        return resolved is not None and _match(_pieces(resolved), text)

    def could_match(self, text: str) -> bool:
        """Return whether the pattern could match the text for some values of its variables."""
        return _match(self._pieces, text)

    def overlaps_prefix(self, prefix: str) -> bool:
        """Return whether the pattern could match any text that starts with `prefix`, for some values of its
        variables.
        """
        first = self._pieces[0]
        symbols = list(first) if isinstance(first, str) else list("\0".join(first))
        if len(self._pieces) == 1 and len(symbols) < len(prefix):
            return False
        # The first `*` can match the rest of the prefix.
        return all(symbol in ("\0", character) for symbol, character in zip(symbols, prefix, strict=False))

    def beginning(self, values: ConditionLookup) -> tuple[str, tuple[str | Wildcard, ...]] | None:
        """Return the resolved pattern's literal prefix and remaining tokens, or None if a variable has no value."""
        resolved = _resolve(self.tokens, values)
        if resolved is None:
            return None
        end = next((position for position, token in enumerate(resolved) if isinstance(token, Wildcard)), len(resolved))
        return "".join(map(str, resolved[:end])), resolved[end:]


def _pieces(tokens: Iterable[Token]) -> tuple[PatternPiece, ...]:
    pieces: list[list[str]] = [[""]]
    for token in tokens:
        if token is Wildcard.ONE:
            pieces[-1].append("")
        elif isinstance(token, str):
            pieces[-1][-1] += token
        else:
            pieces.append([""])
    return tuple(piece[0] if len(piece) == 1 else tuple(piece) for piece in pieces)


def _length(piece: PatternPiece) -> int:
    return len(piece) if isinstance(piece, str) else sum(map(len, piece)) + len(piece) - 1


def _matches_at(piece: PatternPiece, text: str, position: int) -> bool:
    if isinstance(piece, str):
        return text.startswith(piece, position)
    if position + _length(piece) > len(text):
        return False
    for literal in piece:
        if not text.startswith(literal, position):
            return False
        position += len(literal) + 1
    return True


def _find(piece: PatternPiece, text: str, position: int) -> int:
    """Return the first position of `piece` at or after `position`, or -1 if there is none."""
    if isinstance(piece, str):
        return text.find(piece, position)
    position = text.find(piece[0], position)
    if position < 0 or _matches_at(piece, text, position):
        return position
    # Try all other positions at once, with one bit for each, so that the time does not depend on how many nearly match.
    starts = (1 << max(0, len(text) - _length(piece) + 1)) - 1 >> position << position
    occurrences, offset = _occurrences(text), 0
    for literal in piece:
        for character in literal:
            if not (starts := starts & occurrences[character] >> offset):
                return -1
            offset += 1
        offset += 1
    return (starts & -starts).bit_length() - 1


class _Occurrences(dict[str, int]):
    """The positions of each character in a text, as the bits of a number. They are computed on demand."""

    def __init__(self, text: str) -> None:
        self._reversed = text[::-1]

    def __missing__(self, character: str) -> int:
        bits = self[character] = int("1".join("0" * len(gap) for gap in self._reversed.split(character)) or "0", 2)
        return bits


_occurrences: Final = lru_cache(maxsize=4)(_Occurrences)


def _match(pieces: tuple[PatternPiece, ...], text: str) -> bool:
    """Return whether the text matches a pattern, given as the pieces between its `*` wildcards.

    Each inner piece matches at its first occurrence without backtracking, so no pattern can be pathologically slow.
    """
    first, last = pieces[0], pieces[-1]
    if len(pieces) == 1:
        return _length(first) == len(text) and _matches_at(first, text, 0)
    end = len(text) - _length(last)
    position = _length(first)
    if position > end or not _matches_at(first, text, 0) or not _matches_at(last, text, end):
        return False
    for piece in pieces[1:-1]:
        found = _find(piece, text, position)
        if found < 0:
            return False
        position = found + _length(piece)
    return position <= end


def _tokens(text: str, *, wildcards: bool, variables: bool) -> tuple[Token, ...]:
    if not variables:
        pieces: Iterable[str] = re.split(r"([*?])", text) if wildcards else (text,)
        return tuple(Wildcard(piece) if wildcards and piece in ("*", "?") else piece for piece in pieces if piece)
    tokens: list[Token] = []
    position = 0
    while position < len(text):
        match = _TOKEN.match(text, position)
        if match is None:
            raise MalformedPolicy(f"Invalid policy variable in {text[:100]!r}")
        name, wildcard, *_ = match.groups()
        if name is not None:
            tokens.append(name if name in ("*", "?", "$") else _variable(name))
        elif wildcard and wildcards:
            tokens.append(Wildcard(wildcard))
        else:
            tokens.append(match.group())
        position = match.end()
    return tuple(tokens)


def _variable(text: str) -> Variable:
    match = _VARIABLE.fullmatch(text)
    if match is None or not _is_variable(key := normalize_key(match[1])):
        raise MalformedPolicy(f"Policy variable ${{{text[:100]}}} is not one that this store knows")
    return Variable(key, match[2])


def _is_variable(key: str) -> bool:
    return key.partition("/")[0] in VARIABLES and actions_for_key(key) is not None


def _resolve(tokens: tuple[Token, ...], values: ConditionLookup) -> tuple[str | Wildcard, ...] | None:
    resolved: list[str | Wildcard] = []
    for token in tokens:
        found = token.value(values) if isinstance(token, Variable) else token
        if found is None:
            return None
        resolved.append(found)
    return tuple(resolved)
