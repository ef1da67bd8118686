"""Keeps the embedding vectors of indexed documents up to date, using the model that the operator has configured.

Each completed index generation is scanned once. After that, the indexer enqueues changed documents in the transactions
that write them. While the embedding server is unavailable, the tasks wait and text searches continue to work.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from datetime import datetime
from typing import Final

from anvil.s3.backoff import Backoff
from dataplane.crypto.content_keys import WITHOUT_KEYS, ContentKeys
from dataplane.errors import Unavailable
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.tasks.kinds import TaskKind as Kind
from dataplane.metadata.tasks.task_enqueue import NewTask
from dataplane.metadata.tasks.task_rows import TaskRows
from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.search.document_vectors import DocumentVectors, object_write_time, vector_metadata
from dataplane.search.embeddings import (
    TEXTS_PER_REQUEST,
    Embedder,
    EmbeddingsUnavailable,
    TextRejectedError,
    probe_embedder,
)
from dataplane.search.postgres.embedding_rows import DocumentText, EmbeddingRows
from dataplane.search.postgres.index_rows import IndexRows, TextIndex
from dataplane.search.vectors.values import NewVector, VectorFields
from dataplane.tasks.registry import LONG_IDLE_INTERVAL_SECONDS, PeriodicJob, TaskDefinition, TaskPayload, TaskPostponed
from dataplane.tasks.rules import RetryPolicy

logger = logging.getLogger("dataplane.search.indexer.embed_documents")

NAME: Final = "embeddings"
INTERVAL_SECONDS: Final = 2.0
BATCH_SIZE: Final = 256
"""The number of documents per task."""
BACKOFF: Final = Backoff(first_seconds=1.0, factor=2.0, max_seconds=300.0)
"""The backoff that applies to all tasks while the embedding server is unavailable."""
FULL_DRIVE_WAIT_SECONDS: Final = 60.0


class EmbeddingJob:
    def __init__(
        self,
        pool: MetadataPool,
        embeddings: Embedder,
        *,
        keys: ContentKeys = WITHOUT_KEYS,
        clock: Clock = SYSTEM_CLOCK,
        is_database_full: Callable[[], Awaitable[bool]] | None = None,
    ) -> None:
        self._is_database_full = is_database_full
        self._embeddings = embeddings
        self._clock = clock
        self._indexes = IndexRows(pool)
        self._documents = EmbeddingRows(pool, keys)
        self._vectors = DocumentVectors(pool, embeddings.model)
        self._tasks = TaskRows(pool, "")
        self._seen: dict[int, int] = {}
        self._failures = 0
        self._rests_until = float("-inf")

    def task_kind(self) -> TaskDefinition:
        # Run one task at a time, so that the embedding of an older text cannot overwrite a newer one.
        return TaskDefinition(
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
        return PeriodicJob(NAME, self.look, INTERVAL_SECONDS, LONG_IDLE_INTERVAL_SECONDS)

    async def look(self) -> None:
        """Enqueue a scan of each index generation that was completed since the last call."""
        complete = {index.bucket_id: index for index in await self._indexes.all() if index.generation}
        new = [index for index in complete.values() if self._seen.get(index.id) != index.generation]
        await self._tasks.enqueue([_scan_task(index, "") for index in new])
        self._seen = {index.id: index.generation for index in complete.values()}

    async def run(self, payload: TaskPayload) -> None:
        """Embed one batch of documents.

        `payload` is `{"bucket": <id>, "keys": [...]}` for specific documents, or has `"after"` instead of `"keys"` to
        continue a scan after that key.
        """
        if self._is_database_full is not None and await self._is_database_full():
            raise TaskPostponed("the database's drive is full", FULL_DRIVE_WAIT_SECONDS)
        index = await self._indexes.of_bucket(int(payload["bucket"]))
        if index is None or not index.generation:
            return
        try:
            if "keys" in payload:
                await self._embed_changed(index, payload["keys"])
            else:
                await self._scan(index, str(payload["after"]))
        except (EmbeddingsUnavailable, Unavailable) as error:
            self._failures += 1
            seconds = BACKOFF.delay_seconds(self._failures, 0)
            self._rests_until = self._clock.monotonic() + seconds
            logger.warning("Documents are not embedded", extra={"reason": str(error), "retry_seconds": seconds})
            raise TaskPostponed(str(error), seconds) from error
        self._failures = 0

    async def _embed_changed(self, index: TextIndex, keys: Sequence[str]) -> None:
        written = await self._documents.written(index, keys)
        await self._embed(index, written)
        vectors = await self._vectors.of(index)
        if vectors is not None and (removed := [key for key in keys if key not in written]):
            await self._vectors.store.items.delete(vectors, removed)

    async def _scan(self, index: TextIndex, after: str) -> None:
        written = await self._documents.after(index, after, BATCH_SIZE)
        await self._embed(index, written)
        last = [*written][-1] if len(written) == BATCH_SIZE else None
        vectors = await self._vectors.of(index)
        if vectors is not None:
            await self._documents.remove_vectors(index, vectors.id, after, last)
        if last is not None:
            await self._tasks.enqueue([_scan_task(index, last)])
        else:
            await self._vectors.remove_other_models(index)

    async def _embed(self, index: TextIndex, written: Mapping[str, datetime]) -> None:
        """Embed the given documents that lack a vector for their current text."""
        vectors = await self._vectors.of(index)
        existing = (
            ()
            if vectors is None
            else await self._vectors.store.items.get(vectors, written, VectorFields(metadata=True))
        )
        embedded_at = {vector.key: object_write_time(vector) for vector in existing}
        keys = [key for key, time in written.items() if embedded_at.get(key) != time]
        for start in range(0, len(keys), TEXTS_PER_REQUEST):
            batch = keys[start : start + TEXTS_PER_REQUEST]
            texts = await self._documents.texts(index, batch, self._embeddings.text_characters)
            await self._put(index, [document for document in texts if document.text.strip()])

    async def _put(self, index: TextIndex, documents: Sequence[DocumentText]) -> None:
        if not documents:
            return
        try:
            embeddings = await self._embeddings.of([document.text for document in documents])
        except TextRejectedError as error:
            if len(documents) == 1:
                await probe_embedder(self._embeddings)
                await self._documents.record_failure(index, documents[0], f"it is found by its words only: {error}")
                return
            half = len(documents) // 2
            await self._put(index, documents[:half])
            await self._put(index, documents[half:])
            return
        vectors = await self._vectors.of(index)
        if vectors is None or vectors.dimension != len(embeddings[0]):
            vectors = await self._vectors.make(index, len(embeddings[0]))
            self._seen.pop(index.id, None)  # Rescan, because all other documents now lack vectors too.
        await self._vectors.store.items.put(
            vectors, [_vector(*each) for each in zip(documents, embeddings, strict=True)]
        )
        for document in documents:
            if document.failure is not None:
                await self._documents.record_failure(index, document, None)


def embedding_tasks(index: TextIndex, keys: Sequence[str]) -> list[NewTask]:
    """Return the embedding tasks for changed documents, to be enqueued in the transaction that writes them."""
    return [NewTask(Kind.EMBED_DOCUMENTS, {"bucket": index.bucket_id, "keys": [*keys]})] if keys else []


def _scan_task(index: TextIndex, after: str) -> NewTask:
    return NewTask(Kind.EMBED_DOCUMENTS, {"bucket": index.bucket_id, "after": after})


def _vector(document: DocumentText, embedding: Sequence[float]) -> NewVector:
    return NewVector(document.key, json.dumps(embedding), {}, vector_metadata(document.written))
