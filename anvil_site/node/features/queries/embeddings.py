"""Sets up the embedding of indexed documents, if an embedding server or local model is configured."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from anvil_site.configuration.options import Options
from anvil_site.node.engine import Engine
from dataplane.search.document_vectors import DocumentVectors
from dataplane.search.embeddings import Embedder, EmbeddingServer, RemoteEmbedder
from dataplane.search.indexer.embed_documents import EmbeddingJob
from dataplane.search.local_embeddings import LocalEmbedder
from dataplane.tasks.registry import LONG_IDLE_INTERVAL_SECONDS, PeriodicJob, TaskDefinition

CLEANUP_INTERVAL_SECONDS = 30.0


def create_embedder(options: Options) -> Embedder | None:
    if options.embeddings_folder is not None:
        return LocalEmbedder(options.embeddings_folder, options.embeddings_model, options.embeddings_text_characters)
    if options.embeddings_url is None:
        return None
    return RemoteEmbedder(
        EmbeddingServer(
            options.embeddings_url,
            options.embeddings_model,
            options.embeddings_key,
            options.embeddings_timeout_seconds,
            options.embeddings_text_characters,
        )
    )


@contextmanager
def open_embedding_jobs(options: Options, engine: Engine) -> Iterator[tuple[list[PeriodicJob], list[TaskDefinition]]]:
    """Yield the jobs and task kinds that embed documents and remove the vectors of deleted text indexes."""
    pool = engine.metadata.pool
    cleanup = DocumentVectors(pool, options.embeddings_model).remove_obsolete
    jobs = [PeriodicJob("embeddings-of-deleted-indexes", cleanup, CLEANUP_INTERVAL_SECONDS, LONG_IDLE_INTERVAL_SECONDS)]
    embeddings = create_embedder(options)
    if embeddings is None:
        yield jobs, []
        return
    try:
        embed = EmbeddingJob(pool, embeddings, keys=engine.content_keys, is_database_full=engine.is_database_full)
        yield [*jobs, embed.periodic_job()], [embed.task_kind()]
    finally:
        embeddings.close()
