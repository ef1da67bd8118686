"""Updates the text indexes of buckets from the journal of object changes, and builds new ones by scanning the bucket.

Each build of an index is a numbered generation, with one document per indexed object. The current state of each changed
key is looked up, so events may be repeated or arrive in any order. Changed keys move from the journal to the backlog of
their index, and tenants and their buckets then take turns.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Final, NamedTuple

from dataplane.contracts.objects import ObjectVersion
from dataplane.crypto.content_keys import WITHOUT_KEYS, ContentKeys
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.listings.key_ranges import KeyRange
from dataplane.metadata.records.lookup import KeyLookup, current_batch
from dataplane.metadata.tasks.lease_guard import write_under_lease
from dataplane.metadata.tasks.subqueues import RoundRobin
from dataplane.metadata.tasks.task_enqueue import enqueue
from dataplane.objects.reader import ObjectReader
from dataplane.search.backend import PostgresSearchBackend, SearchBackend
from dataplane.search.extraction.extractor import TextExtractor
from dataplane.search.indexer.document_analysis import DocumentAnalyzer
from dataplane.search.indexer.document_texts import DocumentTextReader
from dataplane.search.indexer.embed_documents import embedding_tasks
from dataplane.search.model.filters import MATCH_ALL
from dataplane.search.model.texts import ObjectText
from dataplane.search.postgres.backlog_rows import add_to_backlog, backlog_ages, oldest_keys, remove_from_backlog
from dataplane.search.postgres.changed_keys import NAME, ChangedKeys
from dataplane.search.postgres.document_rows import IndexedDocument, add_documents, write_documents
from dataplane.search.postgres.entry_rows import add_entries, entries_of
from dataplane.search.postgres.index_rows import IndexRows, TextIndex
from dataplane.search.postgres.object_search import RowSearch
from dataplane.search.postgres.passage_rows import StoredPassage, put_passages
from dataplane.search.postgres.retry_rows import due_keys
from dataplane.search.postgres.stemmer import Stemmer
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import IDLE_INTERVAL_SECONDS, PeriodicJob
from dataplane.tasks.waiting import cancel_and_wait
from dataplane.telemetry import metrics

LEASE: Final = "text-indexes-2"
"""The name of the indexer's lease. The lease with the job's name locks out older indexers (see `FormatFence`)."""
INTERVAL_SECONDS: Final = 1.0
BATCH_SIZE: Final = 256
"""The number of documents per transaction. A transaction costs a commit and a dozen statements, whatever its size."""
SCAN_PAGE_BYTES: Final = 8 << 20
"""The maximum amount of inline content that a scan reads together with the object rows."""
SCAN_PAGE_SIZE: Final = 8 * BATCH_SIZE
"""The number of objects that an index build scans between two checkpoints."""
WRITERS: Final = 2
"""The number of concurrent writers in a scan, so that documents are read while the database stores others."""
FIRST_KEY: Final = "\x01"
"""The smallest possible key. Once a build has reached it, the index follows the changes of its bucket."""
TIME_SLICE_SECONDS: Final = 3.0
"""The time after which a scan starts no further portion, so that the changes of all buckets are indexed in between."""
TURN_SECONDS: Final = 0.5
"""The time after which a bucket's turn starts no further portion of its changes."""
CLEANUP_SECONDS: Final = 60.0
"""The time after which a run ends despite a backlog, so that obsolete generations are still removed."""
TRANSACTION_CHARACTERS: Final = 1 << 20
"""The amount of text from which changed documents are written without waiting for the next portion."""
PORTION_BYTES: Final = 4 << 20
COUNTED_BYTES: Final = 1 << 20
"""The maximum size that an object counts towards a portion, because most large objects have little or no text."""
CLEANUP_BATCH_SIZE: Final = 5_000


class IndexChanges(NamedTuple):
    """A batch of changes to one generation: the current documents, and the keys that have no object to index."""

    text_index: TextIndex
    generation: int
    documents: Sequence[IndexedDocument]
    gone: Sequence[str]


class IndexScanPage(NamedTuple):
    """One page of objects from the scan for a new index."""

    found: Sequence[ObjectVersion]
    reached: str
    """The key before which the index is complete once these objects are added."""


class DocumentIndexer:
    def __init__(
        self,
        pool: MetadataPool,
        objects: ObjectReader,
        words: SearchBackend | None = None,
        *,
        keys: ContentKeys = WITHOUT_KEYS,
        embeds: bool = False,
        is_database_full: Callable[[], Awaitable[bool]] | None = None,
    ) -> None:
        """Set up the indexer. The search backend `words` defaults to PostgreSQL. `embeds` enables embedding tasks.

        While `is_database_full`, changes wait in the backlogs, and only deleted indexes are removed.
        """
        self._is_database_full = is_database_full
        self._turns = RoundRobin()
        self._pool = pool
        self._words = words or PostgresSearchBackend(pool)
        self._has_run = False
        self._last_scanned = 0
        self._embeds = embeds
        self._keys = keys
        self._files = TextExtractor()
        self._texts = DocumentTextReader(objects, self._files)
        self._analysis = DocumentAnalyzer(Stemmer(pool), with_sequences=self._words.needs_sequences)
        self._indexes = IndexRows(pool)
        self._journal = ChangedKeys(pool)

    async def aclose(self) -> None:
        """End the process that reads files. It also ends by itself when this process exits."""
        await self._files.close()

    def periodic_job(self, keeper: LeaseManager) -> PeriodicJob:
        job = keeper.periodic(
            LEASE, self.run, INTERVAL_SECONDS, is_due=self._is_due, rest_seconds=IDLE_INTERVAL_SECONDS
        )
        return replace(job, name=NAME)

    async def _is_due(self) -> bool:
        has_indexes, has_contents = await self._indexes.any()
        if not has_indexes:
            return has_contents
        if not self._has_run:
            return True
        return await self._indexes.unfinished() or await self._journal.has_pending()

    async def run(self, lease: HeldLease) -> None:
        """Index the changes made before the call, unless that takes `CLEANUP_SECONDS`, and build all new indexes."""
        await self._indexes.remove_for_deleted_buckets(lease)
        if await self._journal.were_lost():
            await self._journal.skip(lease, self._indexes.rebuild_all)
        cleanup_at = time.monotonic() + CLEANUP_SECONDS
        while True:
            indexes = await self._indexes.all()
            if await self._provide_keys(lease, indexes):
                continue
            if lost := await self._words.begin(indexes):
                restart = partial(self._indexes.discard_and_rebuild, ids=lost)
                await write_under_lease(self._pool, lease, restart, what="the text indexes")
                continue
            self._has_run = True
            # Changes made before a build starts need no replay, because its scan sees the current state.
            started = {each.bucket_id: each for each in indexes if each.generation or each.reached}
            if not await self._follow_journal(lease, started):
                return  # The next run continues from the current cursor, or rebuilds the indexes.
            if self._is_database_full is not None and await self._is_database_full():
                break
            has_more = await self._take_turns(lease, started)
            building = [each for each in indexes if each.building]
            if not building and (not has_more or time.monotonic() >= cleanup_at):
                break
            # After an upgrade or a restore, all indexes are rebuilt together. They share a time slice in round-robin
            # order.
            deadline = time.monotonic() + TIME_SLICE_SECONDS
            for index in sorted(building, key=lambda each: each.id <= self._last_scanned):
                await self._scan(lease, index, deadline)
                self._last_scanned = index.id
                if time.monotonic() >= deadline:
                    break
        await self._words.remove_obsolete()
        while await self._indexes.remove_obsolete(lease, limit=CLEANUP_BATCH_SIZE):
            pass

    async def _provide_keys(self, lease: HeldLease, indexes: Sequence[TextIndex]) -> bool:
        """Rebuild the indexes that are not encrypted, or whose server key is lost. Return whether there were any."""
        has_changed = False
        for index in indexes:
            if self._keys.can_open(index.key) if index.key else index.definition.fields_only:
                continue
            if (key := await self._keys.create()) != index.key:
                await self._indexes.set_key(lease, index, key)
                has_changed = True
        return has_changed

    async def _follow_journal(self, lease: HeldLease, indexes: Mapping[int, TextIndex]) -> bool:
        """Add the new changes to the backlogs. Return False if the cursor could not be moved past them."""
        async for page in self._journal.pages():
            add = partial(add_to_backlog, page=page, bucket_ids=list(indexes))
            await write_under_lease(self._pool, lease, add, what="the text indexes")
            if not await self._journal.move(lease, page):
                return False
        return True

    async def _take_turns(self, lease: HeldLease, indexes: Mapping[int, TextIndex]) -> bool:
        """Work on the backlogs and the due retries for one time slice. Return whether any may be left."""
        deadline = time.monotonic() + TIME_SLICE_SECONDS
        ages = await backlog_ages(self._pool, list(indexes))
        retries = await due_keys(self._pool, list(indexes), limit=BATCH_SIZE)
        metrics.INDEX_LAG_SECONDS.set(max([0, *ages.values()]))
        waiting, has_retries = {str(bucket_id): indexes[bucket_id] for bucket_id in (*ages, *retries)}, bool(retries)
        tenants = {index.owner: index.id for index in waiting.values()}
        self._turns.update(waiting, {name: tenants[index.owner] for name, index in waiting.items()})
        while waiting:
            [name] = self._turns.take(1, ())
            index = waiting[name]
            keys = retries.pop(index.bucket_id, None) or await oldest_keys(self._pool, index.id, limit=BATCH_SIZE)
            if not keys:
                del waiting[name]
                self._turns.remove(name)
                continue
            await self._index_keys(lease, index, keys)
            if time.monotonic() >= deadline:
                return True
        return has_retries

    async def _scan(self, lease: HeldLease, index: TextIndex, deadline: float) -> None:
        """Scan pages for a new generation until the deadline. Concurrent changes arrive through the journal."""
        search = RowSearch(self._pool, index.bucket_id, MATCH_ALL, suffix=index.definition.suffix)
        content_bytes = 0 if index.definition.fields_only else SCAN_PAGE_BYTES
        fetch = partial(search.stretch, limit=SCAN_PAGE_SIZE, content_bytes=content_bytes)
        keys = KeyRange.below(index.definition.prefix).rest(index.reached)
        if not index.reached:
            await self._words.start(index)
            begin = partial(self._indexes.reach, index=index, key=FIRST_KEY)
            await write_under_lease(self._pool, lease, begin, what="a text index")
        if keys is None:
            await self._words.complete()
            return await self._indexes.complete(lease, index)

        async def read_page(rest: KeyRange) -> IndexScanPage:
            stretch = await fetch(rest)
            return IndexScanPage(stretch.found, rest.stop if stretch.next_start is None else stretch.next_start)

        page = await read_page(keys)
        while (rest := keys.rest(page.reached)) is not None:
            # A prefetched page is discarded at the deadline, because the journal may remove some of its objects.
            prefetch = asyncio.create_task(read_page(rest))
            try:
                await self._add(lease, index, page, deadline)
                page = await prefetch
            finally:
                await cancel_and_wait(prefetch)
            if time.monotonic() >= deadline:
                return None
        return await self._add(lease, index, page, deadline)

    async def _add(self, lease: HeldLease, index: TextIndex, page: IndexScanPage, deadline: float) -> None:
        """Add batches of the page's objects to the new generation until the deadline, and at least one batch.

        A final transaction records the progress. It runs without concurrent writers, so that the lease can be renewed
        after it.
        """
        generation = index.building
        assert generation is not None, "only what is being built is walked"
        waiting = deque(() if index.definition.fields_only else page.found)
        portions = _portions(waiting, deadline)
        await _run_concurrently(*(self._build(lease, index, portions) for _ in range(WRITERS)))
        entries = entries_of(index, page.found[: len(page.found) - len(waiting)])

        async def checkpoint(connection: Connection) -> None:
            await add_entries(connection, index, generation, entries)
            await self._indexes.reach(connection, index=index, key=waiting[0].key if waiting else page.reached)

        await write_under_lease(self._pool, lease, checkpoint, what="a text index")

    async def _build(self, lease: HeldLease, index: TextIndex, waiting: Iterator[Sequence[ObjectVersion]]) -> None:
        """Index each batch of objects in `waiting`, and add the documents to the generation that is being built."""
        assert index.building is not None, "only what is being built is walked"
        for versions in waiting:
            small = [version for version in versions if version.inline is not None]
            others = [KeyLookup(index.bucket_id, version.key) for version in versions if version.inline is None]
            found = await current_batch(self._pool, others) if others else ()
            existing = [*small, *(version for version in found if version is not None and not version.delete_marker)]
            async with contextlib.aclosing(self._read(existing)) as batches:
                async for texts in batches:
                    documents = await self._analyze(lease, index, index.building, texts)
                    rows = await self._words.write(index, index.building, documents, (), at_once=False)
                    add = partial(add_documents, index=index, generation=index.building, documents=rows)
                    await write_under_lease(self._pool, lease, add, what="a text index")

    async def _index_keys(self, lease: HeldLease, index: TextIndex, keys: Sequence[str]) -> None:
        """Index the current objects of these keys for one turn. The keys that it does not reach remain due."""
        wanted = [KeyLookup(index.bucket_id, key) for key in keys if index.definition.reads(key)]
        found = await current_batch(self._pool, wanted) if wanted else []
        existing = deque(version for version in found if version is not None and not version.delete_marker)
        gone = sorted({*keys} - {version.key for version in existing})
        unwritten: list[ObjectText] = []
        for portion in _portions(existing, time.monotonic() + TURN_SECONDS):
            async with contextlib.aclosing(self._read(portion)) as batches:
                async for texts in batches:
                    unwritten += texts
                    if sum(len(each.text) for each in unwritten) >= TRANSACTION_CHARACTERS:
                        await self._apply(lease, index, unwritten, ())
                        unwritten = []
        if unwritten or gone:
            await self._apply(lease, index, unwritten, gone)

    async def _apply(
        self, lease: HeldLease, index: TextIndex, texts: Sequence[ObjectText], gone: Sequence[str]
    ) -> None:
        """Analyze the texts, update the word store, and write all generations in one transaction."""
        changes = []
        for generation in index.generations:
            documents = await self._analyze(lease, index, generation, texts)
            rest = await self._words.write(index, generation, documents, gone, at_once=True)
            changes.append(IndexChanges(index, generation, rest, gone))
        await write_under_lease(self._pool, lease, partial(self._write, changes), what="a text index")

    async def _read(self, versions: Sequence[ObjectVersion]) -> AsyncGenerator[list[ObjectText]]:
        async with contextlib.aclosing(self._texts.batches(versions)) as batches:
            async for texts in batches:
                failed = sum(not text.text and text.reason is not None and text.reason.is_failure for text in texts)
                metrics.INDEX_DOCUMENTS.labels("failed").inc(failed)
                metrics.INDEX_DOCUMENTS.labels("indexed").inc(len(texts) - failed)
                yield texts

    async def _analyze(
        self, lease: HeldLease, index: TextIndex, generation: int, texts: Sequence[ObjectText]
    ) -> list[IndexedDocument]:
        """Build index documents in the generation's format and language, and store the passages of long texts."""
        if generation == index.generation and index.format == 1:
            return await self._analysis.documents_in_format_1(texts)

        async def store(passages: Sequence[StoredPassage]) -> None:
            put = partial(put_passages, index_id=index.id, generation=generation, passages=passages)
            await write_under_lease(self._pool, lease, put, what="a text index")

        language = index.language if generation == index.generation else index.definition.language
        return await self._analysis.documents(texts, language, store, index.cipher(self._keys, generation))

    async def _write(self, batch: Sequence[IndexChanges], connection: Connection) -> None:
        for index, generation, documents, gone in batch:
            keys = [*(each.key for each in documents), *gone]
            if generation == index.generations[0]:  # The batch has the same keys for all generations.
                await remove_from_backlog(connection, index.id, keys)
            await write_documents(connection, index, generation, documents, gone)
            if self._embeds and generation == index.generation:  # A new generation is scanned once complete.
                await enqueue(connection, embedding_tasks(index, keys))


async def _run_concurrently(*works: Coroutine[Any, Any, None]) -> None:
    """Run coroutines concurrently. All of them have ended when this function returns or raises."""
    tasks = [asyncio.create_task(work) for work in works]
    try:
        await asyncio.gather(*tasks)
    finally:
        await cancel_and_wait(*tasks)


def _portions(waiting: deque[ObjectVersion], deadline: float) -> Iterator[Sequence[ObjectVersion]]:
    """Remove and yield batches of objects, bounded in count and size, from `waiting` until the deadline has passed."""
    while waiting:
        portion: list[ObjectVersion] = []
        size = 0
        while waiting and len(portion) < BATCH_SIZE and size < PORTION_BYTES:
            portion.append(waiting.popleft())
            size += min(portion[-1].size, COUNTED_BYTES)
        yield portion
        if time.monotonic() >= deadline:
            return
