"""Updates the text indexes of buckets from the journal, and builds new ones by scanning the whole bucket.

The current state of each changed key is looked up, so events may be repeated or arrive in any order. Documents are
written in the same transaction as the journal cursor.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections import defaultdict, deque
from collections.abc import AsyncGenerator, Coroutine, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Final, NamedTuple

from dataplane.contracts.values import ObjectVersion
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.listings.key_ranges import KeyRange
from dataplane.metadata.tasks.lease_guard import write_under
from dataplane.metadata.tasks.task_enqueue import enqueue
from dataplane.metadata.versions.lookup import Lookup, current_batch
from dataplane.objects.reader import ObjectReader
from dataplane.search.backend import DatabaseWords, WordStore
from dataplane.search.extraction.extractor import FileTexts
from dataplane.search.indexer.document_analysis import DocumentAnalysis
from dataplane.search.indexer.document_texts import DocumentTexts
from dataplane.search.indexer.embed_documents import changed_documents
from dataplane.search.model.filters import EVERYTHING
from dataplane.search.model.texts import ObjectText
from dataplane.search.postgres.changed_keys import NAME, ChangedKeys
from dataplane.search.postgres.document_rows import Document, add_documents, write_documents
from dataplane.search.postgres.entry_rows import add_entries, entries_of
from dataplane.search.postgres.format_fence import FormatFence
from dataplane.search.postgres.index_rows import IndexRows, TextIndex
from dataplane.search.postgres.object_search import RowSearch
from dataplane.search.postgres.passage_rows import StoredPassage, put_passages
from dataplane.search.postgres.stemmer import Stemmer
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseKeeper
from dataplane.tasks.registry import REST_SECONDS, PeriodicJob
from dataplane.tasks.waiting import end
from dataplane.telemetry import metrics

LEASE: Final = "text-indexes-2"
"""The name of the indexer's lease. The lease with the job's name locks out older indexers (see `FormatFence`)."""
EVERY_SECONDS: Final = 1.0
AT_ONCE: Final = 256
"""The number of documents per transaction. A transaction costs a commit and a dozen statements, whatever its size."""
BYTES_AT_ONCE: Final = 8 << 20
"""The maximum amount of inline content that a scan reads together with the object rows."""
WALKED_AT_ONCE: Final = 8 * AT_ONCE
"""The number of objects that an index build scans between two checkpoints."""
WRITERS: Final = 2
"""The number of concurrent writers in a scan, so that documents are read while the database stores others."""
FIRST_KEY: Final = "\x01"
"""The smallest possible key. Once a build has reached it, the index follows the changes of its bucket."""
TURN_SECONDS: Final = 3.0
"""The time after which a scan starts no further portion, so that the changes of all buckets are indexed in between."""
PORTION_BYTES: Final = 4 << 20
COUNTED_BYTES: Final = 1 << 20
"""The maximum size that an object counts towards a portion, because most large objects have little or no text."""
REMAINS_AT_ONCE: Final = 5_000


class Changes(NamedTuple):
    """A batch of changes to one generation: the current documents, and the keys that have no object to index."""

    text_index: TextIndex
    generation: int
    documents: Sequence[Document]
    gone: Sequence[str]


class Walked(NamedTuple):
    """One page of objects from the scan for a new index."""

    found: Sequence[ObjectVersion]
    reached: str
    """The key before which the index is complete once these objects are added."""


class IndexDocuments:
    def __init__(
        self, pool: MetadataPool, objects: ObjectReader, words: WordStore | None = None, *, embeds: bool = False
    ) -> None:
        """Set up the indexer. `words` defaults to the database, and `embeds` enables embedding tasks."""
        self._pool = pool
        self._words = words or DatabaseWords(pool)
        self._has_run = False
        self._last_walked = 0
        self._embeds = embeds
        self._files = FileTexts()
        self._texts = DocumentTexts(objects, self._files)
        self._analysis = DocumentAnalysis(Stemmer(pool), with_sequences=self._words.needs_sequences)
        self._fence = FormatFence(pool)
        self._indexes = IndexRows(pool)
        self._journal = ChangedKeys(pool)

    async def aclose(self) -> None:
        """End the process that reads files. It also ends by itself when this process exits."""
        await self._files.close()

    def periodic_job(self, keeper: LeaseKeeper) -> PeriodicJob:
        job = keeper.periodic(LEASE, self.run, EVERY_SECONDS, is_due=self._is_due, rest_seconds=REST_SECONDS)
        return replace(job, name=NAME)

    async def _is_due(self) -> bool:
        has_indexes, has_contents = await self._indexes.any()
        if not has_indexes:
            return has_contents
        if not self._has_run or not await self._fence.is_fresh():
            return True
        return await self._indexes.unfinished() or await self._journal.are_there()

    async def run(self, lease: HeldLease) -> None:
        """Index all changes made before the call, and finish building all new indexes."""
        if not await self._fence.take(lease):
            return
        tasks = [asyncio.create_task(self._run(lease)), asyncio.create_task(self._fence.keep())]
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            await done.pop()
        finally:
            await end(*tasks)

    async def _run(self, lease: HeldLease) -> None:
        await self._indexes.remove_of_retired(lease)
        if await self._journal.were_lost():
            await self._journal.skip(lease, self._indexes.build_again)
        while True:
            indexes = await self._indexes.all()
            if lost := await self._words.begin(indexes):
                begin_anew = partial(self._indexes.begin_anew, ids=lost)
                await write_under(self._pool, lease, begin_anew, what="the text indexes")
                continue
            self._has_run = True
            # Changes made before a build starts need no replay, because its scan sees the current state.
            begun = {each.bucket_id: each for each in indexes if each.generation or each.reached}
            if not await self._follow(lease, begun):
                return  # Another process moved the cursor; the next run continues from there.
            building = [each for each in indexes if each.building]
            if not building:
                break
            # After an upgrade or a restore, all indexes are rebuilt together. They share a time slice in round-robin
            # order.
            deadline = time.monotonic() + TURN_SECONDS
            for index in sorted(building, key=lambda each: each.id <= self._last_walked):
                await self._walk(lease, index, deadline)
                self._last_walked = index.id
                if time.monotonic() >= deadline:
                    break
        await self._words.remove_remains()
        while await self._indexes.remove_remains(lease, limit=REMAINS_AT_ONCE):
            pass

    async def _follow(self, lease: HeldLease, indexes: Mapping[int, TextIndex]) -> bool:
        async for page, keys in self._journal.pages(list(indexes), limit=AT_ONCE):
            last: Sequence[Changes] = ()
            async with contextlib.aclosing(self._changes(lease, indexes, keys)) as batches:
                async for batch in batches:
                    # Earlier batches are written before the cursor moves, which is safe because the writes are
                    # idempotent.
                    if last:
                        await write_under(self._pool, lease, partial(self._write, last), what="text indexes")
                    last = batch
            if not await self._journal.move(lease, page, partial(self._write, last)):
                return False
            metrics.INDEX_LAG_SECONDS.set(
                0 if page.last.created is None else time.time() - page.last.created.timestamp()
            )
        return True

    async def _walk(self, lease: HeldLease, index: TextIndex, deadline: float) -> None:
        """Scan pages for a new generation until the deadline. Concurrent changes arrive through the journal."""
        search = RowSearch(self._pool, index.bucket_id, EVERYTHING, suffix=index.definition.suffix)
        content_bytes = 0 if index.definition.fields_only else BYTES_AT_ONCE
        next_of = partial(search.stretch, limit=WALKED_AT_ONCE, content_bytes=content_bytes)
        keys = KeyRange.below(index.definition.prefix).rest(index.reached)
        if not index.reached:
            await self._words.start(index)
            begin = partial(self._indexes.reach, index=index, key=FIRST_KEY)
            await write_under(self._pool, lease, begin, what="a text index")
        if keys is None:
            await self._words.complete()
            return await self._indexes.complete(lease, index)

        async def look(rest: KeyRange) -> Walked:
            stretch = await next_of(rest)
            return Walked(stretch.found, rest.stop if stretch.next_start is None else stretch.next_start)

        walked = await look(keys)
        while (rest := keys.rest(walked.reached)) is not None:
            # A prefetched page is discarded at the deadline, because the journal may remove some of its objects.
            ahead = asyncio.create_task(look(rest))
            try:
                await self._add(lease, index, walked, deadline)
                walked = await ahead
            finally:
                await end(ahead)
            if time.monotonic() >= deadline:
                return None
        return await self._add(lease, index, walked, deadline)

    async def _add(self, lease: HeldLease, index: TextIndex, walked: Walked, deadline: float) -> None:
        """Add portions to the new generation until the deadline, and at least one.

        At the end one transaction writes alone, so that the lease can be renewed after it.
        """
        generation = index.building
        assert generation is not None, "only what is being built is walked"
        waiting = deque(() if index.definition.fields_only else walked.found)
        portions = _portions(waiting, deadline)
        await _side_by_side(*(self._build(lease, index, portions) for _ in range(WRITERS)))
        entries = entries_of(index, walked.found[: len(walked.found) - len(waiting)])

        async def conclude(connection: Connection) -> None:
            await add_entries(connection, index, generation, entries)
            await self._indexes.reach(connection, index=index, key=waiting[0].key if waiting else walked.reached)

        await write_under(self._pool, lease, conclude, what="a text index")

    async def _build(self, lease: HeldLease, index: TextIndex, waiting: Iterator[Sequence[ObjectVersion]]) -> None:
        """Add documents to the new generation, one portion at a time."""
        assert index.building is not None, "only what is being built is walked"
        for versions in waiting:
            small = [version for version in versions if version.inline is not None]
            others = [Lookup(index.bucket_id, version.key) for version in versions if version.inline is None]
            found = await current_batch(self._pool, others) if others else ()
            there = [*small, *(version for version in found if version is not None and not version.delete_marker)]
            async with contextlib.aclosing(self._read(there)) as batches:
                async for texts in batches:
                    documents = await self._analyse(lease, index, index.building, texts)
                    kept = await self._words.write(index, index.building, documents, (), at_once=False)
                    add = partial(add_documents, index=index, generation=index.building, documents=kept)
                    await write_under(self._pool, lease, add, what="a text index")

    async def _changes(
        self, lease: HeldLease, indexes: Mapping[int, TextIndex], keys: Mapping[int, Sequence[str]]
    ) -> AsyncGenerator[list[Changes], None]:
        """Yield the index changes for the current objects of these keys, in batches that fit in memory."""
        wanted = [Lookup(bucket_id, key) for bucket_id, some in keys.items() for key in some]
        held = [each for each in wanted if indexes[each.bucket_id].definition.reads(each.key)]
        found = await current_batch(self._pool, held) if held else []
        there = [version for version in found if version is not None and not version.delete_marker]
        present = {(each.bucket_id, each.key) for each in there}
        gone = {bucket: [key for key in some if (bucket, key) not in present] for bucket, some in keys.items()}
        async with contextlib.aclosing(self._read(there)) as batches:
            async for texts in batches:
                yield await self._kept(lease, indexes, texts, gone)
                gone = {}
        if gone:
            yield await self._kept(lease, indexes, (), gone)

    async def _kept(
        self,
        lease: HeldLease,
        indexes: Mapping[int, TextIndex],
        texts: Sequence[ObjectText],
        gone: Mapping[int, Sequence[str]],
    ) -> list[Changes]:
        """Analyse the texts, update the word store, and return the changes to write to the database."""
        by_bucket: defaultdict[int, list[ObjectText]] = defaultdict(list)
        for text in texts:
            by_bucket[text.bucket_id].append(text)
        kept = []
        for bucket_id in sorted({*by_bucket, *(bucket_id for bucket_id, some in gone.items() if some)}):
            index, removed = indexes[bucket_id], gone.get(bucket_id, ())
            for generation in index.generations:
                documents = await self._analyse(lease, index, generation, by_bucket[bucket_id])
                rest = await self._words.write(index, generation, documents, removed, at_once=True)
                kept.append(Changes(index, generation, rest, removed))
        return kept

    async def _read(self, versions: Sequence[ObjectVersion]) -> AsyncGenerator[list[ObjectText], None]:
        async with contextlib.aclosing(self._texts.batches(versions)) as batches:
            async for texts in batches:
                failed = sum(not text.text and text.reason is not None and text.reason.is_failure for text in texts)
                metrics.INDEX_DOCUMENTS.labels("failed").inc(failed)
                metrics.INDEX_DOCUMENTS.labels("indexed").inc(len(texts) - failed)
                yield texts

    async def _analyse(
        self, lease: HeldLease, index: TextIndex, generation: int, texts: Sequence[ObjectText]
    ) -> list[Document]:
        """Return the documents in the format and language of the generation. Their passages are written by then."""
        if generation == index.generation and index.format == 1:
            return await self._analysis.documents_in_format_1(texts)

        async def store(passages: Sequence[StoredPassage]) -> None:
            put = partial(put_passages, index_id=index.id, generation=generation, passages=passages)
            await write_under(self._pool, lease, put, what="a text index")

        language = index.language if generation == index.generation else index.definition.language
        return await self._analysis.documents(texts, language, store)

    async def _write(self, batch: Sequence[Changes], connection: Connection) -> None:
        for index, generation, documents, gone in batch:
            await write_documents(connection, index, generation, documents, gone)
            if self._embeds and generation == index.generation:  # A new generation is scanned once complete.
                await enqueue(connection, changed_documents(index, [*(each.key for each in documents), *gone]))


async def _side_by_side(*works: Coroutine[Any, Any, None]) -> None:
    """Run coroutines concurrently. All of them have ended when this function returns or raises."""
    tasks = [asyncio.create_task(work) for work in works]
    try:
        await asyncio.gather(*tasks)
    finally:
        await end(*tasks)


def _portions(waiting: deque[ObjectVersion], deadline: float) -> Iterator[Sequence[ObjectVersion]]:
    """Take portions from the front of `waiting` until the deadline has passed."""
    while waiting:
        portion: list[ObjectVersion] = []
        size = 0
        while waiting and len(portion) < AT_ONCE and size < PORTION_BYTES:
            portion.append(waiting.popleft())
            size += min(portion[-1].size, COUNTED_BYTES)
        yield portion
        if time.monotonic() >= deadline:
            return
