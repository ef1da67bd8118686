"""A query tree with the stems of its words, rendered as PostgreSQL tsqueries.

A single word matches by its stem. Words in quotes, compounds and prefixes match as written. The tsqueries contain
nothing of the typed text but letters, digits and marks.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from dataplane.search.model.lexemes import AS_WRITTEN, Stems
from dataplane.search.model.passages import OVERLAP
from dataplane.search.model.query_tree import QueryTerm, QueryTree, QueryWord
from dataplane.search.model.text_cipher import TextCipher

_PIECE_STEP: Final = OVERLAP // 2


@dataclass(frozen=True, slots=True)
class CompiledTerm:
    words: tuple[QueryWord, ...]
    stems: tuple[str, ...] = ()
    """The stems of a single word. Any of them is a match."""
    is_stop_word: bool = False
    as_written: bool = False
    """Whether the index has stems that must not match."""
    cipher: TextCipher | None = field(default=None, compare=False)
    """The cipher of an encrypted index. It applies only to the tsqueries."""

    @property
    def is_positional(self) -> bool:
        """Whether a match depends on word positions or weights, which a long document's `Vocabulary` does not keep."""
        return len(self.words) > 1 or self.as_written

    @property
    def exact(self) -> str:
        """The tsquery that matches this term in a tsvector with complete word positions."""
        return self._phrase(self.words) if self.is_positional else self.anywhere

    @property
    def anywhere(self) -> str:
        """The tsquery that matches this term's words regardless of their positions."""
        return all_of(self.lexemes) if len(self.words) > 1 else any_of(self.lexemes)

    @property
    def lexemes(self) -> list[str]:
        """A tsquery operand for each distinct word and stem."""
        return [*dict.fromkeys([*map(self._operand, self.words), *map(self._lexeme, self.stems)])]

    @property
    def ranked(self) -> str:
        """The tsquery whose lexemes count each occurrence of the term once."""
        return f"({self._lexeme(self.stems[0])})" if self.stems else self.exact

    @property
    def pieces(self) -> Sequence[Sequence[QueryWord]]:
        """Overlapping parts of the phrase, each short enough to lie within one passage. Most terms have one."""
        length = self.words[-1].offset + 1
        starts = range(0, max(1, length - _PIECE_STEP), _PIECE_STEP)
        return [[word for word in self.words if start <= word.offset < start + OVERLAP] for start in starts]

    @property
    def in_passages(self) -> list[str]:
        """The tsqueries that match this term in the passages of a long document, one for each item of `pieces`."""
        return [self._phrase(piece) for piece in self.pieces] if len(self.words) > 1 else [self.exact]

    def _phrase(self, words: Sequence[QueryWord]) -> str:
        parts = []
        for index, word in enumerate(words):
            if index:
                parts.append(f"<{word.offset - words[index - 1].offset}>")
            parts.append(self._operand(word, as_written=self.as_written))
        return f"({' '.join(parts)})"

    def _operand(self, word: QueryWord, *, as_written: bool = False) -> str:
        if word.prefix:
            return f"'{self.cipher.prefix(word.text) if self.cipher else word.text}':*"
        return f"{self._lexeme(word.text)}:{AS_WRITTEN}" if as_written and not word.dense else self._lexeme(word.text)

    def _lexeme(self, word: str) -> str:
        return f"'{self.cipher.word(word) if self.cipher else word}'"


@dataclass(frozen=True, slots=True)
class CompiledQuery:
    required: tuple[tuple[CompiledTerm, ...], ...]
    """A match has at least one term of each group."""
    excluded: tuple[CompiledTerm, ...] = ()
    any_word: bool = False

    @property
    def terms(self) -> tuple[CompiledTerm, ...]:
        return tuple(term for group in self.required for term in group)

    @property
    def exact(self) -> str:
        """The tsquery that evaluates the whole query on a tsvector with all word positions of a document."""
        groups = (any_of(term.exact for term in group) for group in self.required)
        return " & ".join([*groups, *(f"!{term.exact}" for term in self.excluded)])

    @property
    def anywhere(self) -> str:
        """The tsquery for the required words at any positions."""
        return " & ".join(any_of(term.anywhere for term in group) for group in self.required)

    @property
    def any_lexeme(self) -> str:
        """The tsquery for any word or stem of the required terms."""
        return any_of(lexeme for term in self.terms for lexeme in term.lexemes)


def words_to_stem(tree: QueryTree) -> set[str]:
    """Return the unfolded words whose stems `compile_query` needs."""
    return {term.words[0].unfolded for term in (*tree.terms, *tree.excluded) if _matches_by_stem(term)}


def compile_query(tree: QueryTree, stems: Stems | None = None, cipher: TextCipher | None = None) -> CompiledQuery:
    """Compile a tree. `stems` is None for an index without stems."""

    def compiled(terms: Iterable[QueryTerm]) -> tuple[CompiledTerm, ...]:
        return tuple(dict.fromkeys(replace(_compile_term(term, stems), cipher=cipher) for term in terms))

    return CompiledQuery(tuple(map(compiled, tree.required)), compiled(tree.excluded), tree.any_word)


def any_of(queries: Iterable[str]) -> str:
    return _join(" | ", queries)


def all_of(queries: Iterable[str]) -> str:
    return _join(" & ", queries)


def _join(operator: str, queries: Iterable[str]) -> str:
    distinct = [*dict.fromkeys(queries)]
    return distinct[0] if len(distinct) == 1 and distinct[0].startswith("(") else f"({operator.join(distinct)})"


def _compile_term(term: QueryTerm, stems: Stems | None) -> CompiledTerm:
    if stems is None:
        return CompiledTerm(term.words)
    if not _matches_by_stem(term):
        return CompiledTerm(term.words, as_written=any(map(_may_equal_a_stem, term.words)))
    found = stems.get(term.words[0].unfolded)
    return CompiledTerm(term.words, found or (), is_stop_word=found == ())


def _matches_by_stem(term: QueryTerm) -> bool:
    return len(term.words) == 1 and not term.quoted and _may_equal_a_stem(term.words[0])


def _may_equal_a_stem(word: QueryWord) -> bool:
    return not word.dense and not word.prefix
