"""Turns the texts of objects into the documents and passages of one generation (build) of an index.

A document is the index's record of one object, and passages are the overlapping parts of a long text. Texts are
analysed a few passages at a time, so memory does not grow with the length of a text.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from dataplane.search.model import analysis_v1
from dataplane.search.model.analysis import Token, key_tokens
from dataplane.search.model.lexemes import GAP, Stems, Vocabulary, key_vector, lexemes_of, marked_stems, word_sequence
from dataplane.search.model.passages import Passage, passages
from dataplane.search.model.text_cipher import TextCipher
from dataplane.search.model.texts import ObjectText
from dataplane.search.postgres.document_labels import LONG
from dataplane.search.postgres.document_rows import IndexedDocument
from dataplane.search.postgres.passage_rows import StoredPassage
from dataplane.search.postgres.stemmer import Stemmer

type StorePassages = Callable[[Sequence[StoredPassage]], Awaitable[None]]

BATCH_WORDS: Final = 40_000
INLINE_CHARACTERS: Final = 2_048
"""The maximum amount of text that is analysed on the event loop. It takes about a millisecond."""
STORED_CHARACTERS: Final = 64 * 1024
"""The number of leading characters that the row of a long document stores, for embeddings."""
_FORMAT_1_CHARACTERS: Final = 1 << 20


class DocumentAnalyzer:
    """Analyses texts into index documents.

    With `with_sequences`, documents also list their words in order, for a search engine outside the database.
    """

    def __init__(self, stemmer: Stemmer, *, with_sequences: bool = False) -> None:
        self._stemmer = stemmer
        self._with_sequences = with_sequences

    async def documents(
        self, texts: Sequence[ObjectText], language: str, store: StorePassages, cipher: TextCipher | None = None
    ) -> list[IndexedDocument]:
        """Build an index document for each text. Long texts are split into passages, which are saved with `store`."""
        builders = [_Builder(text, cipher, with_sequence=self._with_sequences) for text in texts]
        waiting = (_Step(builder, passage) for builder in builders for passage in builder.passages())
        run = _inline if sum(len(text.text) + len(text.key) for text in texts) <= INLINE_CHARACTERS else _in_thread
        while builders and builders[-1].document is None:
            steps, words = await run(_next_batch, waiting)
            stems = await self._stemmer.stems(language, words)
            if stored := await run(_add, steps, stems):
                await store(stored)
        return [builder.document for builder in builders if builder.document is not None]

    async def documents_in_format_1(self, texts: Sequence[ObjectText]) -> list[IndexedDocument]:
        """Return documents for a generation of an earlier release, which serves searches until it is rebuilt."""
        return await asyncio.to_thread(lambda: [self._in_format_1(text) for text in texts])

    def _in_format_1(self, text: ObjectText) -> IndexedDocument:
        indexed = text.text[:_FORMAT_1_CHARACTERS]
        words = analysis_v1.words(analysis_v1.fold(indexed)) if self._with_sequences else ()
        sequence = " ".join(word.text for word in words)
        return replace(
            _base_document(text, indexed[:STORED_CHARACTERS]), words=analysis_v1.vector(indexed), sequence=sequence
        )


class _Builder:
    """Collects the passages of one text. `document` is set after the last one."""

    def __init__(self, text: ObjectText, cipher: TextCipher | None, *, with_sequence: bool) -> None:
        self._text = text
        self._cipher = cipher
        self._stored_word = cipher.word if cipher else str
        self._with_sequence = with_sequence
        self._vocabulary = Vocabulary()
        self._sequence: list[str] = []
        self._stem_sequence: list[str] = []
        self.key_words: list[Token] = []
        self.document: IndexedDocument | None = None

    def passages(self) -> Iterator[Passage]:
        self.key_words = key_tokens(self._text.key)
        return passages(self._text.text)

    def add(self, passage: Passage, stems: Stems) -> list[StoredPassage]:
        """Add the text's next passage and return the passage rows to store. A text with only one passage needs none."""
        text, lexemes = self._text, lexemes_of(passage.words, stems).renamed(self._stored_word)
        if self._with_sequence:
            self._extend_sequence(passage.new_words, stems)
        body = self._stored_text(passage.body)
        if passage.is_last and not passage.number:
            self._finish(_base_document(text, body), lexemes.vector(), stems)
            return []
        overflow = "" if self._with_sequence else self._vocabulary.add(lexemes, passage.words[0].position)
        rows = [StoredPassage(text.key, passage.number, text.written, lexemes.vector(), overflow, body)]
        if passage.is_last:
            key_lexemes = key_vector(self.key_words, stems, self._stored_word)
            rows.append(StoredPassage(text.key, passage.number + 1, text.written, key_lexemes, "", None))
            document = replace(
                _base_document(text, self._stored_text(text.text[:STORED_CHARACTERS])),
                marks=LONG,
                passages=passage.number + 2,
                has_overflow=self._vocabulary.has_overflow,
            )
            self._finish(document, self._vocabulary.vector(), stems)
            self._vocabulary = Vocabulary()
        return rows

    def _stored_text(self, text: str) -> str:
        return self._cipher.seal(text) if self._cipher and text else text

    def _extend_sequence(self, words: Sequence[Token], stems: Stems) -> None:
        self._sequence.append(word_sequence(words))
        self._stem_sequence.append(" ".join(marked_stems(words, stems)))

    def _finish(self, document: IndexedDocument, vector: str, stems: Stems) -> None:
        if self._with_sequence:
            self._sequence.append(GAP)
            self._extend_sequence(self.key_words, stems)
            sequence = " ".join(filter(None, [*self._sequence, *self._stem_sequence]))
            self._sequence, self._stem_sequence = [], []
            self.document = replace(document, sequence=sequence)
        else:
            self.document = replace(document, words=f"{vector} {key_vector(self.key_words, stems, self._stored_word)}")


class _Step(NamedTuple):
    builder: _Builder
    passage: Passage


def _next_batch(waiting: Iterator[_Step]) -> tuple[list[_Step], set[str]]:
    """Return the next passages, about `BATCH_WORDS` words in all, and the distinct words whose stems they need."""
    steps: list[_Step] = []
    words: set[str] = set()
    count = 0
    for step in waiting:
        steps.append(step)
        words.update(word.unfolded for word in step.passage.words if not word.dense)
        if step.passage.is_last:
            words.update(word.unfolded for word in step.builder.key_words)
        count += len(step.passage.words)
        if count >= BATCH_WORDS:
            break
    return steps, words


def _add(steps: Sequence[_Step], stems: Stems) -> list[StoredPassage]:
    return [row for builder, passage in steps for row in builder.add(passage, stems)]


def _base_document(text: ObjectText, body: str) -> IndexedDocument:
    """Return the document without its words."""
    return IndexedDocument(text.key, text.written, body=body or None, reason=text.reason, detail=text.detail or None)


async def _inline[Result](work: Callable[..., Result], *arguments: object) -> Result:
    return work(*arguments)


async def _in_thread[Result](work: Callable[..., Result], *arguments: object) -> Result:
    return await asyncio.to_thread(work, *arguments)
