"""Stems of words, from PostgreSQL's Snowball dictionaries.

Words arrive in lower case, so the locale of the database has no effect.

`to_tsvector` would depend on it, and drop stop words. Storing only stems would lose words when an upgrade of PostgreSQL
changes a stemmer.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from dataplane.metadata.database.arrays import TextArray
from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.database.tables import statement
from dataplane.search.model.analysis import fold, tokens
from dataplane.search.model.languages import NO_LANGUAGE, dictionary_for
from dataplane.search.model.lexemes import Stems, can_be_stemmed

CACHED_WORDS: Final = 50_000
WORDS_PER_BATCH: Final = 500
"""The number of words per statement. Their results are processed on the event loop."""

# A dictionary returns an empty array for a stop word, so the subscript gives NULL.
STEMS = statement(
    """
    SELECT word, (ts_lexize(dictionary::regdictionary, folded))[1], (ts_lexize(dictionary::regdictionary, word))[1]
    FROM unnest(%(words)s::text[], %(folded)s::text[], %(dictionaries)s::text[]) AS w (word, folded, dictionary)
    """
)


class Stemmer:
    """Looks up the stems of words in PostgreSQL and caches them.

    A word with accents can have two stems. The stem of its folded (unaccented) form matches queries typed without
    accents, and the stem of its original spelling matches its other inflections.
    """

    def __init__(self, reads: DatabaseReader) -> None:
        self._reads = reads
        self._cache: dict[tuple[str, str], tuple[str, ...]] = {}

    async def stems(self, language: str, words: Iterable[str]) -> Stems:
        """Return the stems of distinct, unfolded words."""
        found: dict[str, tuple[str, ...]] = {}
        missing = []
        for word in words if language != NO_LANGUAGE else ():
            if (cached := self._cache.get((language, word))) is not None:
                found[word] = cached
            elif can_be_stemmed(word):
                missing.append(word)
        for start in range(0, len(missing), WORDS_PER_BATCH):
            found |= await self._look_up(language, missing[start : start + WORDS_PER_BATCH])
        return found

    async def _look_up(self, language: str, words: Sequence[str]) -> Stems:
        parameters = {
            "words": TextArray(words),
            "folded": TextArray([fold(word) for word in words]),
            "dictionaries": TextArray([dictionary_for(language, word) for word in words]),
        }
        found = {word: _folded(stems) for word, *stems in await self._reads.read(STEMS, parameters)}
        if len(self._cache) + len(found) > CACHED_WORDS:
            self._cache.clear()
        self._cache.update(((language, word), stems) for word, stems in found.items())
        return found


def _folded(stems: Sequence[str | None]) -> tuple[str, ...]:
    """Return the stems as tokens, which are safe in a tsquery."""
    first_tokens = (next(tokens(stem), None) for stem in dict.fromkeys(stems) if stem)
    return tuple(dict.fromkeys(token.text for token in first_tokens if token))
