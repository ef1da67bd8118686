"""Defines the backend that stores and searches the words of documents: the regional database or an external engine.

The database always holds the documents themselves, with their texts for snippets and the reasons for missing text.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Protocol

from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.replica import Reads
from dataplane.metadata.listings.key_ranges import Ranges
from dataplane.search.model.compiled_query import CompiledQuery, CompiledTerm
from dataplane.search.model.filters import Filter
from dataplane.search.postgres.any_word_search import AnyWordSearch
from dataplane.search.postgres.document_rows import Document
from dataplane.search.postgres.document_search import Bounds, DocumentSearch, Matches
from dataplane.search.postgres.external_index_rows import are_elsewhere
from dataplane.search.postgres.index_rows import TextIndex


class WordSearch(Protocol):
    """A search for one text in one index. `among_readable` must be called first."""

    shown: tuple[CompiledTerm, ...]
    """The terms that snippets are to show."""

    async def among_readable(self, ranges: Ranges) -> Matches:
        """Return the matches in key ranges that the caller may read, excluding objects of other owners."""
        ...

    async def to_judge(self, ranges: Ranges, mark: str = "") -> Matches:
        """Return matches that each need an access check. With `mark`, search only the objects that have that mark."""
        ...


class WordStore(Protocol):
    needs_sequences: bool
    """Whether `write` reads the `sequence` of a document instead of its `words`."""

    async def begin(self, indexes: Sequence[TextIndex]) -> Collection[int]:
        """Prepare for writing, and return the IDs of the indexes that must be rebuilt because this store lacks them.

        Call it before any write.
        """
        ...

    async def start(self, index: TextIndex) -> None:
        """Record that a new generation is being built, starting from its first document."""
        ...

    async def write(
        self, index: TextIndex, generation: int, documents: Sequence[Document], gone: Sequence[str], *, at_once: bool
    ) -> Sequence[Document]:
        """Store the documents' words, and return the documents to write to the database.

        With `at_once`, the words are searchable on return.
        """
        ...

    async def complete(self) -> None:
        """Make all writes visible to searches."""
        ...

    async def remove_remains(self) -> None:
        """Delete the words of obsolete generations. Call it before their documents are deleted."""
        ...

    def search(
        self, reads: Reads, index: TextIndex, text: CompiledQuery, bounds: Bounds, *, wanted: Filter, suffix: str
    ) -> WordSearch: ...


class DatabaseWords:
    """The `WordStore` that uses the database. Words are written and deleted with the rows of their documents."""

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
