"""The syntax of text queries, such as `late invoice OR bill -draft "past due" pay*`.

All terms must occur. `OR` joins the terms next to it into alternatives, quotes make a phrase, a leading minus excludes
a term, and a trailing star makes its last word a prefix.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from dataplane.errors import InvalidArgument
from dataplane.search.model.analysis import tokens

MAX_CHARACTERS: Final = 1_024
MAX_TERMS: Final = 32
MAX_ANY_WORD_TERMS: Final = 64
"""The limit on terms when one of them is enough. It is higher because people then ask whole sentences."""

# Typographic double quotes, guillemets, corner brackets, and the full-width forms of the operators.
QUOTES: Final = str.maketrans(dict.fromkeys("“”„‟«»「」『』〝〞〟\uff02", '"'))
_OPERATORS: Final = QUOTES | str.maketrans("\uff0d\u2212\uff0a", "--*")
_PIECE: Final = re.compile(r'(?P<minus>-?)(?:"(?P<phrase>[^"]*)(?:"(?P<star>\*?)|$)|(?P<word>[^\s"]+))')
_MISPLACED_OR: Final = 'OR must stand between two words or phrases; to search for the word itself, write "OR" in quotes'
_EXCLUDED_OR: Final = "OR cannot join an excluded word; put exclusions after the alternatives, as in: cat OR dog -bird"
_GROUPED_OR: Final = "parentheses do not group words; OR joins only the words or quoted phrases next to it"


class QueryWord(NamedTuple):
    text: str
    """The folded word."""
    unfolded: str
    """The word in lower case with its accents, for stemmers."""
    offset: int
    """The distance in positions from the first word of the term."""
    prefix: bool
    dense: bool


@dataclass(frozen=True, slots=True)
class QueryTerm:
    """A word, or words that must follow each other. `INV-2026-0042` is such a phrase even without quotes."""

    words: tuple[QueryWord, ...]
    quoted: bool = False
    typed: str = field(default="", compare=False)
    """The term as it was typed, without its quotes and minus."""

    def tsquery(self, lexemes: Callable[[QueryWord], Iterable[str]] | None = None, *, anywhere: bool = False) -> str:
        """Render the term as a PostgreSQL tsquery.

        `lexemes` returns the alternatives that stand for a word. With `anywhere`, positions are ignored.
        """
        parts = []
        for index, word in enumerate(self.words):
            if index:
                parts.append("&" if anywhere else f"<{word.offset - self.words[index - 1].offset}>")
            spellings = dict.fromkeys(lexemes(word) if lexemes else [word.text])
            either = " | ".join(f"'{each}'{':*' if word.prefix else ''}" for each in spellings)
            parts.append(f"({either})" if len(spellings) > 1 else either)
        return f"({' '.join(parts)})"


@dataclass(frozen=True, slots=True)
class QueryTree:
    required: tuple[tuple[QueryTerm, ...], ...]
    """A match has at least one term of each group. With `any_word`, there is exactly one group."""
    excluded: tuple[QueryTerm, ...] = ()
    any_word: bool = False

    @property
    def terms(self) -> tuple[QueryTerm, ...]:
        """The terms of all required groups."""
        return tuple(term for group in self.required for term in group)

    @property
    def plain_text(self) -> str:
        """The required terms as they were typed, without operators."""
        return " ".join(term.typed.removesuffix("*") for term in self.terms)


class _Piece(NamedTuple):
    term: QueryTerm
    excluded: bool

    def is_operator(self, name: str) -> bool:
        return self.term.typed == name and not self.term.quoted and not self.excluded


def parse_tree(text: str, *, any_word: bool = False) -> QueryTree:
    """Parse a query. With `any_word`, one matching term is enough. Raises `InvalidArgument`."""
    if len(text) > MAX_CHARACTERS:
        raise InvalidArgument("text", f"{text[:32]}...", f"it can have {MAX_CHARACTERS} characters")
    pieces = [*_pieces(text)]
    excluded = tuple(piece.term for piece in pieces if piece.excluded)
    groups = _groups(text, pieces)
    if not groups:
        reason = "besides those that it excludes" if excluded else "of letters or digits; punctuation is not searched"
        raise InvalidArgument("text", text[:64], f"it must have a word {reason}")
    if any_word:
        groups = [[*{term.tsquery(): term for group in groups for term in group}.values()]]
    limit = MAX_ANY_WORD_TERMS if any_word else MAX_TERMS
    if sum(map(len, groups)) + len(excluded) > limit:
        raise InvalidArgument("text", f"{text[:32]}...", f"at most {limit} words and phrases are searched at once")
    return QueryTree(tuple(map(tuple, groups)), excluded, any_word)


def _pieces(text: str) -> Iterator[_Piece]:
    for found in _PIECE.finditer(text.translate(_OPERATORS)):
        quoted = found["word"] is None
        typed = found["phrase"] + (found["star"] or "") if quoted else found["word"]
        if words := _words(typed):
            yield _Piece(QueryTerm(words, quoted, typed), bool(found["minus"]))


def _words(typed: str) -> tuple[QueryWord, ...]:
    # The last character of a dense run is covered by the preceding pair. A lone character matches as the prefix of a
    # pair.
    kept = [token for token in tokens(typed) if not token.alone]
    open_end = typed.rstrip(")").endswith("*")
    return tuple(
        QueryWord(
            token.text,
            token.unfolded,
            token.position - kept[0].position,
            (token.dense and len(token.text) == 1) or (open_end and token is kept[-1]),
            token.dense,
        )
        for token in kept
    )


def _groups(text: str, pieces: Sequence[_Piece]) -> list[list[QueryTerm]]:
    groups: list[list[QueryTerm]] = []
    for index, piece in enumerate(pieces):
        is_inner = 0 < index < len(pieces) - 1
        if piece.is_operator("OR"):
            if not is_inner or pieces[index + 1].is_operator("OR"):
                raise InvalidArgument("text", text[:64], _MISPLACED_OR)
            if pieces[index - 1].excluded or pieces[index + 1].excluded:
                raise InvalidArgument("text", text[:64], _EXCLUDED_OR)
        elif index and pieces[index - 1].is_operator("OR"):
            groups[-1].append(piece.term)
        elif not piece.excluded and not (is_inner and _is_conjunction(piece, pieces[index + 1])):
            groups.append([piece.term])
    if any(_splits_parentheses(group) for group in groups if len(group) > 1):
        raise InvalidArgument("text", text[:64], _GROUPED_OR)
    return groups


def _is_conjunction(piece: _Piece, following: _Piece) -> bool:
    """Return whether `piece` is an `AND` between two terms, which is redundant because it is the default operator."""
    return piece.is_operator("AND") and not following.is_operator("OR")


def _splits_parentheses(group: Sequence[QueryTerm]) -> bool:
    """Return whether an operand of `OR` is a parenthesized group of several words, as in `(a b) OR c`."""
    depths = [0 if term.quoted else term.typed.count("(") - term.typed.count(")") for term in group]
    return depths[0] < 0 or depths[-1] > 0
