"""Defines the backend that stores and searches the words of documents: the regional database or an external engine.

The database always holds the documents themselves, with their texts for snippets and the reasons for missing text.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Protocol

from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.listings.key_ranges import KeyRanges
from dataplane.search.model.compiled_query import CompiledQuery, CompiledTerm
from dataplane.search.model.filters import SearchFilter
from dataplane.search.postgres.any_word_search import AnyWordSearch
from dataplane.search.postgres.document_rows import IndexedDocument
from dataplane.search.postgres.document_search import DocumentMatches, DocumentSearch, SearchBounds
from dataplane.search.postgres.external_index_rows import is_stored_externally
from dataplane.search.postgres.index_rows import TextIndex


class TextSearch(Protocol):
    """A search for one text in one index. `search_readable` must be called first."""

    shown: tuple[CompiledTerm, ...]
    """The terms that snippets are to show."""

    async def search_readable(self, ranges: KeyRanges) -> DocumentMatches:
        """Return the matches in key ranges that the caller may read, excluding objects of other owners."""
        ...

    async def search_unchecked(self, ranges: KeyRanges, mark: str = "") -> DocumentMatches:
        """Return matches that each need an access check.

        `mark` restricts the search to objects with one of the flags in `document_labels.py`, such as `WITH_ACL`.
        """
        ...


class SearchBackend(Protocol):
    needs_sequences: bool
    """Whether `write` reads the `sequence` of a document instead of its `words`."""

    async def begin(self, indexes: Sequence[TextIndex]) -> Collection[int]:
        """Prepare for writing, and return the IDs of the indexes that must be rebuilt because this backend lacks them.

        Call this method before any write.
        """
        ...

    async def start(self, index: TextIndex) -> None:
        """Record that a new generation is being built, starting from its first document."""
        ...

    async def write(
        self,
        index: TextIndex,
        generation: int,
        documents: Sequence[IndexedDocument],
        gone: Sequence[str],
        *,
        at_once: bool,
    ) -> Sequence[IndexedDocument]:
        """Store the documents' words, and return the documents to write to the database.

        With `at_once`, the words are searchable on return.
        """
        ...

    async def complete(self) -> None:
        """Make all writes visible to searches."""
        ...

    async def remove_obsolete(self) -> None:
        """Delete the words of obsolete generations. Call it before their documents are deleted."""
        ...

    def search(
        self,
        reads: DatabaseReader,
        index: TextIndex,
        text: CompiledQuery,
        bounds: SearchBounds,
        *,
        wanted: SearchFilter,
        suffix: str,
    ) -> TextSearch: ...


class PostgresSearchBackend:
    """The `SearchBackend` that uses the database. Words are written and deleted with the rows of their documents."""

    needs_sequences = False

    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool
        self._present: set[tuple[int, int]] = set()

    async def begin(self, indexes: Sequence[TextIndex]) -> Collection[int]:
        begun = {(index.id, generation) for index in indexes for generation in index.begun}
        external = {each for each in begun - self._present if await is_stored_externally(self._pool, *each)}
        self._present = begun - external
        return {index_id for index_id, _ in external}

    async def start(self, index: TextIndex) -> None: ...

    async def write(
        self,
        index: TextIndex,
        generation: int,
        documents: Sequence[IndexedDocument],
        gone: Sequence[str],
        *,
        at_once: bool,
    ) -> Sequence[IndexedDocument]:
        return documents

    async def complete(self) -> None: ...

    async def remove_obsolete(self) -> None: ...

    def search(
        self,
        reads: DatabaseReader,
        index: TextIndex,
        text: CompiledQuery,
        bounds: SearchBounds,
        *,
        wanted: SearchFilter,
        suffix: str,
    ) -> TextSearch:
        kind = AnyWordSearch if text.any_word else DocumentSearch
        return kind(reads, index, text, bounds, wanted=wanted, suffix=suffix)
