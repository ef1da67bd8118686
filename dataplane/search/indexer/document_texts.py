"""Reads objects and returns their texts, or the reasons why they have none, in batches of bounded size.

Small text files are read in this process. All other files are streamed to an extraction process.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncGenerator, Iterable, Sequence
from contextlib import aclosing
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from dataplane.contracts.objects import ObjectVersion
from dataplane.errors import DomainError, MetadataUnavailable
from dataplane.objects.reader import ObjectReader
from dataplane.search.extraction.charsets import is_utf_8
from dataplane.search.extraction.extractor import TextExtractor
from dataplane.search.extraction.file_kinds import HEAD_BYTES, FileKind, FileLabel, detect_kind, picture_error
from dataplane.search.extraction.results import ExtractionError, ExtractionResult, collect
from dataplane.search.extraction.text_files import read_text
from dataplane.search.model.texts import MissingTextReason, ObjectText

CONCURRENCY: Final = 2
BATCH_CHARACTERS: Final = 4 << 20
"""The amount of text at which a batch accepts no further object. Up to `CONCURRENCY` objects are still finished."""
SMALL_BYTES: Final = 4 << 10
"""The amount of text that is read on the event loop without yielding. It takes about a millisecond."""
THREAD_BYTES: Final = 256 << 10
"""The maximum size of a text file that is read in a thread. A larger one would hold the GIL for too long."""
_OVERHEAD_BYTES: Final = 512
"""The minimum cost of an object, expressed as the number of bytes that take as long to read."""
_COMPRESSIONS: Final = frozenset(("gzip", "x-gzip", "deflate", "br", "zstd", "compress"))


@dataclass(slots=True)
class _Batch:
    texts: list[ObjectText] = field(default_factory=list)
    characters: int = 0

    def add(self, version: ObjectVersion, extracted: ExtractionResult) -> None:
        self.texts.append(ObjectText(version.key, version.last_modified, version.bucket_id, *extracted))
        self.characters += len(extracted.text)

    def take(self, waiting: deque[ObjectVersion]) -> Iterable[ObjectVersion]:
        """Remove and yield versions while the batch has room."""
        while waiting and self.characters < BATCH_CHARACTERS:
            yield waiting.popleft()


class DocumentTextReader:
    def __init__(self, objects: ObjectReader, files: TextExtractor) -> None:
        self._objects = objects
        self._files = files
        self._slots = asyncio.Semaphore(CONCURRENCY)
        self._lock = asyncio.Lock()

    async def batches(self, versions: Sequence[ObjectVersion]) -> AsyncGenerator[list[ObjectText]]:
        """Yield one text for each version, in any order. Nothing is read while the caller works on a batch."""
        for_loop: deque[ObjectVersion] = deque()
        for_thread: deque[ObjectVersion] = deque()
        others: deque[ObjectVersion] = deque()
        for version in versions:
            if version.inline is None or version.size > THREAD_BYTES:
                others.append(version)
            else:
                (for_loop if version.size <= SMALL_BYTES else for_thread).append(version)
        while for_loop or for_thread or others:
            batch = _Batch()
            await self._fill_on_loop(batch, for_loop, for_thread)
            if for_thread:  # They share one call, because each switch of threads takes milliseconds under load.
                await asyncio.to_thread(self._fill_in_thread, batch, for_thread, others)
            async with asyncio.TaskGroup() as group:
                for _ in range(min(CONCURRENCY, len(others))):
                    group.create_task(self._fill(batch, others))
            yield batch.texts

    async def _fill_on_loop(self, batch: _Batch, waiting: deque[ObjectVersion], deferred: deque[ObjectVersion]) -> None:
        """Extract the text of the smallest objects on the event loop, and move those that need more work to `deferred`.

        A thread would delay each database response by 5 ms. Callers take turns, so that the database stores one
        caller's documents while the next caller extracts text.
        """
        size = 0
        async with self._lock:
            for version in batch.take(waiting):
                if extracted := self._extract_inline(version, only_utf_8=True):
                    batch.add(version, extracted)
                else:
                    deferred.append(version)
                size += max(version.size, _OVERHEAD_BYTES)
                if size >= SMALL_BYTES:
                    size = 0
                    await asyncio.sleep(0)

    def _fill_in_thread(self, batch: _Batch, waiting: deque[ObjectVersion], deferred: deque[ObjectVersion]) -> None:
        for version in batch.take(waiting):
            if extracted := self._extract_inline(version, only_utf_8=False):
                batch.add(version, extracted)
            else:
                deferred.append(version)

    async def _fill(self, batch: _Batch, waiting: deque[ObjectVersion]) -> None:
        for version in batch.take(waiting):
            async with self._slots:
                batch.add(version, await self._extract(version))

    def _extract_inline(self, version: ObjectVersion, *, only_utf_8: bool) -> ExtractionResult | None:
        """Extract the text of an inline object, or return None if it needs a slower path.

        Detecting an encoding is too slow for the event loop.
        """
        try:
            label = _readable_label(version)
            data = self._objects.inline_bytes(version)
            return None if only_utf_8 and not is_utf_8(data, whole=True) else _extract_text_file(data, label)
        except (ExtractionError, DomainError) as error:
            return _failure(error)

    async def _extract(self, version: ObjectVersion) -> ExtractionResult:
        try:
            label = _readable_label(version)
            is_small = version.size <= THREAD_BYTES
            async with aclosing(self._read(version, b"", version.size if is_small else HEAD_BYTES)) as pieces:
                head = b"".join([bytes(piece) async for piece in pieces])
            if is_small and (extracted := await asyncio.to_thread(_extract_text_file, head, label)):
                return extracted
            return await self._files.extract(head, label, version.size, partial(self._read, version, head))
        except (ExtractionError, DomainError) as error:
            return _failure(error)

    async def _read(self, version: ObjectVersion, head: bytes, size: int) -> AsyncGenerator[bytes | memoryview]:
        """Stream the first `size` bytes of an object, of which `head` has been read already."""
        if version.inline is not None:
            yield self._objects.inline_bytes(version)[:size]
            return
        yield head
        if size > len(head):
            async with aclosing(self._objects.read(version, len(head), size)) as pieces:
                async for piece in pieces:
                    yield piece


def _readable_label(version: ObjectVersion) -> FileLabel:
    """Return the name and content type. Raise `ExtractionError` if the stored bytes are not the file itself."""
    label, encoding = FileLabel(version.key, version.headers.content_type), version.headers.content_encoding
    if version.seal is not None:
        detail = "it is encrypted with SSE-C or SSE-KMS, and the index would expose its text"
        raise picture_error() if label.suggests_picture else ExtractionError(MissingTextReason.ENCRYPTED, detail)
    # Other values are ignored, because uploaders often put a character set into this header.
    if encoding and _COMPRESSIONS.intersection(encoding.lower().replace(",", " ").split()):
        raise ExtractionError(MissingTextReason.UNSUPPORTED, f"its content encoding is {encoding}")
    return label


def _extract_text_file(data: bytes, label: FileLabel) -> ExtractionResult | None:
    return collect(read_text(data, label)) if detect_kind(data, label) is FileKind.TEXT else None


def _failure(error: ExtractionError | DomainError) -> ExtractionResult:
    if isinstance(error, MetadataUnavailable):
        raise error
    if isinstance(error, ExtractionError):
        return ExtractionResult("", *error.gap)
    return ExtractionResult("", MissingTextReason.UNREADABLE, f"it cannot be read: {error}")
