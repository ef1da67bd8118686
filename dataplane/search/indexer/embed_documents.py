"""Keeps the embedding vectors of indexed documents up to date, using the model that the operator has configured.

Each completed index generation is scanned once. After that, the indexer enqueues changed documents in the transactions
that write them. While the embedding server is unavailable, the tasks wait and text searches continue to work.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Final

from dataplane.errors import Unavailable
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.tasks.kinds import TaskKind as Kind
from dataplane.metadata.tasks.task_enqueue import NewTask
from dataplane.metadata.tasks.task_rows import TaskRows
from dataplane.runtime.backoff import Backoff
from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.search.document_vectors import DocumentVectors, of_object, written_of
from dataplane.search.embeddings import TEXTS_AT_ONCE, Embedder, EmbeddingsUnavailable, TextRefused, check
from dataplane.search.postgres.embedding_rows import DocumentText, EmbeddedRows
from dataplane.search.postgres.index_rows import IndexRows, TextIndex
from dataplane.search.vectors.values import NewVector, Wanted
from dataplane.tasks.registry import UNCHANGED_REST_SECONDS, Payload, PeriodicJob, Postponed, TaskKind
from dataplane.tasks.rules import RetryPolicy

logger = logging.getLogger(__name__)

NAME: Final = "embeddings"
EVERY_SECONDS: Final = 2.0
AT_ONCE: Final = 256
"""The number of documents per task."""
REST: Final = Backoff(first_seconds=1.0, factor=2.0, max_seconds=300.0)
"""The backoff that applies to all tasks while the embedding server is unavailable."""


class EmbedDocuments:
    def __init__(self, pool: MetadataPool, embeddings: Embedder, *, clock: Clock = SYSTEM_CLOCK) -> None:
        self._embeddings = embeddings
        self._clock = clock
        self._indexes = IndexRows(pool)
        self._documents = EmbeddedRows(pool)
        self._vectors = DocumentVectors(pool, embeddings.model)
        self._tasks = TaskRows(pool, "")
        self._seen: dict[int, int] = {}
        self._failures = 0
        self._rests_until = float("-inf")

    def task_kind(self) -> TaskKind:
        # Run one task at a time, so that the embedding of an older text cannot overwrite a newer one.
        return TaskKind(
            Kind.EMBED_DOCUMENTS,
            self.run,
            retry=RetryPolicy(max_attempts=None),
            concurrency=1,
            total=1,
            wanted=lambda: self._clock.monotonic() >= self._rests_until,
        )

    def periodic_job(self) -> PeriodicJob:
        """Return the job that schedules scans of completed indexes.

        Every node runs it on startup, because the node that built an index may have had another model, or none.
        """
        return PeriodicJob(NAME, self.look, EVERY_SECONDS, UNCHANGED_REST_SECONDS)

    async def look(self) -> None:
        """Enqueue a scan of each index generation that was completed since the last call."""
        complete = {index.bucket_id: index for index in await self._indexes.all() if index.generation}
        new = [index for index in complete.values() if self._seen.get(index.id) != index.generation]
        await self._tasks.enqueue([_go_on(index, "") for index in new])
        self._seen = {index.id: index.generation for index in complete.values()}

    async def run(self, payload: Payload) -> None:
        """Embed one batch of documents.

        `payload` is `{"bucket": <id>, "keys": [...]}` for specific documents, or has `"after"` instead of `"keys"` to
        continue a scan after that key.
        """
        index = await self._indexes.of_bucket(int(payload["bucket"]))
        if index is None or not index.generation:
            return
        try:
            if "keys" in payload:
                await self._follow(index, payload["keys"])
            else:
                await self._walk(index, str(payload["after"]))
        except (EmbeddingsUnavailable, Unavailable) as error:
            self._failures += 1
            seconds = REST.delay_seconds(self._failures, 0)
            self._rests_until = self._clock.monotonic() + seconds
            logger.warning("Documents are not embedded", extra={"reason": str(error), "retry_seconds": seconds})
            raise Postponed(str(error), seconds) from error
        self._failures = 0

    async def _follow(self, index: TextIndex, keys: Sequence[str]) -> None:
        written = await self._documents.written(index, keys)
        await self._embed(index, written)
        vectors = await self._vectors.of(index)
        if vectors is not None and (gone := [key for key in keys if key not in written]):
            await self._vectors.store.items.delete(vectors, gone)

    async def _walk(self, index: TextIndex, after: str) -> None:
        written = await self._documents.after(index, after, AT_ONCE)
        await self._embed(index, written)
        last = [*written][-1] if len(written) == AT_ONCE else None
        vectors = await self._vectors.of(index)
        if vectors is not None:
            await self._documents.remove_vectors(index, vectors.id, after, last)
        if last is not None:
            await self._tasks.enqueue([_go_on(index, last)])
        else:
            await self._vectors.remove_other_models(index)

    async def _embed(self, index: TextIndex, written: Mapping[str, datetime]) -> None:
        """Embed the given documents that lack a vector for their current text."""
        vectors = await self._vectors.of(index)
        there = () if vectors is None else await self._vectors.store.items.get(vectors, written, Wanted(metadata=True))
        made_of = {vector.key: written_of(vector) for vector in there}
        keys = [key for key, time in written.items() if made_of.get(key) != time]
        for start in range(0, len(keys), TEXTS_AT_ONCE):
            some = keys[start : start + TEXTS_AT_ONCE]
            texts = await self._documents.texts(index, some, self._embeddings.text_characters)
            await self._put(index, [document for document in texts if document.text.strip()])

    async def _put(self, index: TextIndex, documents: Sequence[DocumentText]) -> None:
        if not documents:
            return
        try:
            made = await self._embeddings.of([document.text for document in documents])
        except TextRefused as error:
            if len(documents) == 1:
                await check(self._embeddings)
                await self._documents.say_why(index, documents[0], f"it is found by its words only: {error}")
                return
            half = len(documents) // 2
            await self._put(index, documents[:half])
            await self._put(index, documents[half:])
            return
        vectors = await self._vectors.of(index)
        if vectors is None or vectors.dimension != len(made[0]):
            vectors = await self._vectors.make(index, len(made[0]))
            self._seen.pop(index.id, None)  # Rescan, because all other documents now lack vectors too.
        await self._vectors.store.items.put(vectors, [_vector(*each) for each in zip(documents, made, strict=True)])
        for document in documents:
            if document.failure is not None:
                await self._documents.say_why(index, document, None)


def changed_documents(index: TextIndex, keys: Sequence[str]) -> list[NewTask]:
    """Return the embedding tasks for changed documents, to be enqueued in the transaction that writes them."""
    return [NewTask(Kind.EMBED_DOCUMENTS, {"bucket": index.bucket_id, "keys": [*keys]})] if keys else []


def _go_on(index: TextIndex, after: str) -> NewTask:
    return NewTask(Kind.EMBED_DOCUMENTS, {"bucket": index.bucket_id, "after": after})


def _vector(document: DocumentText, embedding: Sequence[float]) -> NewVector:
    return NewVector(document.key, json.dumps(embedding), {}, of_object(document.written))
