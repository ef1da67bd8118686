"""Produces the snippet of each hit, and a note if only part of its text is indexed."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Final, NamedTuple

from dataplane.contracts.objects import ObjectVersion
from dataplane.crypto.content_keys import ContentKeys
from dataplane.metadata.database.replica import DatabaseReader
from dataplane.search.model.compiled_query import CompiledQuery, CompiledTerm, compile_query, words_to_stem
from dataplane.search.model.languages import NO_LANGUAGE
from dataplane.search.model.snippets import Snippet, SnippetBuilder
from dataplane.search.model.text_query import TextQuery
from dataplane.search.postgres.excerpt_rows import Excerpt, read_excerpts
from dataplane.search.postgres.index_rows import TextIndex
from dataplane.search.postgres.stemmer import Stemmer

BATCH_SIZE: Final = 100
"""The number of hits whose texts are in memory at the same time."""


class HitTexts(NamedTuple):
    snippets: dict[str, str]
    partial: dict[str, str]
    """A description of the missing text of each partly indexed hit. Like `snippets`, it is keyed by object key."""
    word_forms: set[str]


class HitTextReader:
    """Compiles queries for the active generation of an index, and reads the texts of their hits."""

    def __init__(self, reads: DatabaseReader, keys: ContentKeys) -> None:
        self._keys = keys
        self._reads = reads
        self._stemmer = Stemmer(reads)

    async def compile(self, index: TextIndex, text: TextQuery) -> CompiledQuery:
        """Analyse the query in the same way as the documents of the generation."""
        if index.format == 1:
            return compile_query(text.tree_v1)
        cipher = index.cipher(self._keys, index.generation)
        if index.language == NO_LANGUAGE:
            return compile_query(text.tree, None, cipher)
        return compile_query(text.tree, await self._stemmer.stems(index.language, words_to_stem(text.tree)), cipher)

    async def read_hit_texts(
        self, index: TextIndex, text: TextQuery, terms: Sequence[CompiledTerm], hits: Sequence[ObjectVersion]
    ) -> HitTexts:
        """Return each hit's snippet and any note on missing text. `terms` are the compiled terms of query `text`."""
        # Snippets are always cut with the current analysis.
        cutter = SnippetBuilder(compile_query(text.tree).terms if index.format == 1 else terms)
        texts, cipher = HitTexts({}, {}, set()), index.cipher(self._keys, index.generation)
        for start in range(0, len(hits), BATCH_SIZE):
            excerpts = await read_excerpts(self._reads, index, hits[start : start + BATCH_SIZE], terms, cipher)
            snippets = await self._cut(index, cutter, [*excerpts.values()])
            texts.snippets.update(zip(excerpts, (snippet.text for snippet in snippets), strict=True))
            texts.word_forms.update(*(snippet.word_forms for snippet in snippets))
            texts.partial.update((key, excerpt.detail) for key, excerpt in excerpts.items() if excerpt.detail)
        return texts

    async def _cut(self, index: TextIndex, cutter: SnippetBuilder, excerpts: Sequence[Excerpt]) -> list[Snippet]:
        scans = await asyncio.to_thread(lambda: [cutter.scan(excerpt.body) for excerpt in excerpts])
        words = {word for scan in scans for word in scan.words_to_stem} if cutter.needs_stems else set()
        stems = await self._stemmer.stems(index.language, words)
        pairs = [*zip(scans, excerpts, strict=True)]
        return await asyncio.to_thread(
            lambda: [cutter.cut(scan, stems, is_beginning=not excerpt.passage) for scan, excerpt in pairs]
        )
