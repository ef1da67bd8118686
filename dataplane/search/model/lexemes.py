"""Words and their stems as PostgreSQL's tsvector, and as a plain sequence for other search engines.

A word is stored as written (folded). A stem that differs from it is stored at the same position. The weight of a
position tells them apart, so that a phrase can ask for words as written:

    D  a word of the text    C  its stem    B  a word of the key    A  its stem
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from dataplane.search.model.analysis import Token
from dataplane.search.model.passages import MAX_OCCURRENCES

type Stems = Mapping[str, tuple[str, ...]]
"""The folded stems of unfolded words. A stop word has an empty tuple, and a word that is not stemmed is absent."""

AS_WRITTEN: Final = "BD"
"""The weights of the positions that are not stems."""
MAX_STEMMED: Final = 32
"""The maximum length of a word that is stemmed."""
GAP: Final = "_"
"""The separator between words of a sequence that must not form a phrase. No text has this word."""
STEM_MARK: Final = "~"
"""The prefix that marks a stem in a sequence."""

VOCABULARY_BYTES: Final = 900_000
"""The maximum size of a vocabulary. A tsvector holds 1 MiB, and the rest is left for the key and the labels."""
_VOCABULARY_POSITIONS: Final = 8
"""The number of positions per word that a vocabulary stores. More would hardly change the rank."""
_BYTES_PER_WORD: Final = 4 + 2 * _VOCABULARY_POSITIONS
_TEXT_POSITIONS: Final = 12_000
"""The highest position of a word of the text. The words of the key follow it."""


class Lexemes(NamedTuple):
    """The positions of some words, and of those stems that differ from their words."""

    written: Mapping[str, Sequence[int]]
    stems: Mapping[str, Sequence[int]]

    def renamed(self, rename: Callable[[str], str]) -> Lexemes:
        return Lexemes(*({rename(lexeme): positions for lexeme, positions in each.items()} for each in self))

    def vector(self, written_weight: str = "", stem_weight: str = "C") -> str:
        """Render a tsvector. PostgreSQL merges the two entries of a stem that also occurs as a word."""
        entries = [_entry(word, positions, written_weight) for word, positions in self.written.items()]
        for stem, positions in self.stems.items():
            # Beyond the limit PostgreSQL would drop the last positions, even those of the word as written.
            remaining = MAX_OCCURRENCES - len(self.written.get(stem, ()))
            if remaining > 0:
                entries.append(_entry(stem, positions[:remaining], stem_weight))
        return " ".join(entries)


def can_be_stemmed(word: str) -> bool:
    """Return whether a word may have a stem. Tokens of dense scripts have at most two characters."""
    return 2 < len(word) <= MAX_STEMMED and (word.isalpha() or not any(map(str.isdigit, word)))


def lexemes_of(words: Sequence[Token], stems: Stems, first_position: int = 1) -> Lexemes:
    """Return the lexemes of the words, with the first word at `first_position`."""
    shift = first_position - words[0].position if words else 0
    written: defaultdict[str, list[int]] = defaultdict(list)
    stemmed: defaultdict[str, list[int]] = defaultdict(list)
    for word in words:
        position = word.position + shift
        written[word.text].append(position)
        for stem in stems.get(word.unfolded, ()):
            if stem != word.text:
                stemmed[stem].append(position)
    return Lexemes(written, stemmed)


def key_vector(words: Sequence[Token], stems: Stems, rename: Callable[[str], str] = str) -> str:
    """Render the words of a key as a tsvector that can be joined with that of a text."""
    return lexemes_of(words, stems, _TEXT_POSITIONS + 2).renamed(rename).vector("B", "A")


class Vocabulary:
    """The distinct lexemes of a document that has several passages, as far as they fit into one tsvector.

    Searches use this tsvector to select and rank documents. It cannot match phrases, because it keeps only a few
    positions per lexeme, and large positions wrap around.
    """

    def __init__(self) -> None:
        self._positions: dict[str, list[int]] = {}
        self._bytes = 0
        self.has_overflow = False

    def add(self, lexemes: Lexemes, first_position: int) -> str:
        """Add a passage that starts at this position of the text. Return the lexemes that do not fit, as a tsvector."""
        overflow = []
        for lexeme, positions in (*lexemes.written.items(), *lexemes.stems.items()):
            stored = self._positions.get(lexeme)
            if stored is None:
                if self._bytes >= VOCABULARY_BYTES:
                    overflow.append(f"'{lexeme}'")
                    continue
                self._bytes += len(lexeme.encode()) + _BYTES_PER_WORD
                stored = self._positions[lexeme] = []
            if remaining := _VOCABULARY_POSITIONS - len(stored):
                stored += [(first_position + position - 2) % _TEXT_POSITIONS + 1 for position in positions[:remaining]]
        self.has_overflow |= bool(overflow)
        return " ".join(overflow)

    def vector(self) -> str:
        return " ".join(_entry(lexeme, positions, "") for lexeme, positions in self._positions.items())


def word_sequence(words: Iterable[Token]) -> str:
    """Join words with spaces, inserting `GAP` between non-adjacent ones so that they cannot match as a phrase."""
    ordered: list[str] = []
    stacked: list[str] = []
    before = None
    for word in words:
        if word.position == before:
            stacked += (GAP, word.text)
            continue
        if before is not None and word.position > before + 1:
            ordered.append(GAP)
        ordered.append(word.text)
        before = word.position
    return " ".join([*ordered, *stacked])


def marked_stems(words: Iterable[Token], stems: Stems) -> Iterator[str]:
    """Yield the stems that differ from their words, once for each occurrence."""
    return (f"{STEM_MARK}{stem}" for word in words for stem in stems.get(word.unfolded, ()) if stem != word.text)


def quoted(lexeme: str) -> str:
    """Quote any text as one lexeme of a tsvector or tsquery."""
    escaped = lexeme.replace("\\", "\\\\").replace("'", "''")
    return f"'{escaped}'"


def _entry(lexeme: str, positions: Sequence[int], weight: str) -> str:
    if len(positions) == 1:
        return f"'{lexeme}':{positions[0]}{weight}"
    return f"'{lexeme}':{f'{weight},'.join(map(str, positions))}{weight}"
