"""Where the words of indexed documents are, and what finds them there: the regional database, or another place.

The database always has the documents themselves: which there are, their texts for snippets, why one has no words. Must
not know: who searches, how documents are read.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Protocol

from dataplane.indexes.compiled_query import CompiledQuery, CompiledTerm
from dataplane.indexes.filters import Filter
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.replica import Reads
from dataplane.metadata.indexes.any_word_search import AnyWordSearch
from dataplane.metadata.indexes.document_rows import Document
from dataplane.metadata.indexes.document_search import Bounds, DocumentSearch, Matches
from dataplane.metadata.indexes.index_rows import TextIndex
from dataplane.metadata.indexes.words_elsewhere import are_elsewhere
from dataplane.metadata.listings.key_ranges import Ranges


class WordSearch(Protocol):
    """Of one text in one index. `among_readable` is asked first."""

    shown: tuple[CompiledTerm, ...]
    """The terms that snippets are to show."""

    async def among_readable(self, ranges: Ranges) -> Matches:
        """Within keys that the caller may read, but for objects of other owners."""
        ...

    async def to_judge(self, ranges: Ranges, mark: str = "") -> Matches:
        """Within keys of which the caller may read some. `mark`: only objects that are marked so."""
        ...


class WordStore(Protocol):
    needs_sequences: bool
    """Whether `write` reads the `sequence` of a document instead of its `words`."""

    async def begin(self, indexes: Sequence[TextIndex]) -> Collection[int]:
        """Comes before all that is written. The ids of indexes whose words are not here: they must be built anew."""
        ...

    async def start(self, index: TextIndex) -> None:
        """A new generation is built from its first document on."""
        ...

    async def write(
        self, index: TextIndex, generation: int, documents: Sequence[Document], gone: Sequence[str], *, at_once: bool
    ) -> Sequence[Document]:
        """The documents as the database is to have them. `at_once`: searches see them when it returns."""
        ...

    async def complete(self) -> None:
        """Searches see all that was written."""
        ...

    async def remove_remains(self) -> None:
        """Words of generations that are gone. Comes before their documents are removed."""
        ...

    def search(
        self, reads: Reads, index: TextIndex, text: CompiledQuery, bounds: Bounds, *, wanted: Filter, suffix: str
    ) -> WordSearch: ...


class DatabaseWords:
    """They lie in the rows of the documents, and come and go with them."""

    needs_sequences = False

    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool
        self._here: set[tuple[int, int]] = set()

    async def begin(self, indexes: Sequence[TextIndex]) -> Collection[int]:
        begun = {(index.id, generation) for index in indexes for generation in index.begun}
        elsewhere = {each for each in begun - self._here if await are_elsewhere(self._pool, *each)}
        self._here = begun - elsewhere
        return {index_id for index_id, _ in elsewhere}

    async def start(self, index: TextIndex) -> None: ...

    async def write(
        self, index: TextIndex, generation: int, documents: Sequence[Document], gone: Sequence[str], *, at_once: bool
    ) -> Sequence[Document]:
        return documents

    async def complete(self) -> None: ...

    async def remove_remains(self) -> None: ...

    def search(
        self, reads: Reads, index: TextIndex, text: CompiledQuery, bounds: Bounds, *, wanted: Filter, suffix: str
    ) -> WordSearch:
        kind = AnyWordSearch if text.any_word else DocumentSearch
        return kind(reads, index, text, bounds, wanted=wanted, suffix=suffix)
