"""Sets up the embedding of indexed documents, if an embedding server or local model is configured."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from anvil_site.configuration.options import Options
from dataplane.metadata.database.pool import MetadataPool
from dataplane.search.document_vectors import DocumentVectors
from dataplane.search.embeddings import Embedder, Embeddings, EmbeddingServer
from dataplane.search.indexer.embed_documents import EmbedDocuments
from dataplane.search.local_embeddings import LocalEmbeddings
from dataplane.tasks.registry import UNCHANGED_REST_SECONDS, PeriodicJob, TaskKind

REMAINS_EVERY_SECONDS = 30.0


def embeddings_of(options: Options) -> Embedder | None:
    if options.embeddings_folder is not None:
        return LocalEmbeddings(options.embeddings_folder, options.embeddings_model, options.embeddings_text_characters)
    if options.embeddings_url is None:
        return None
    return Embeddings(
        EmbeddingServer(
            options.embeddings_url,
            options.embeddings_model,
            options.embeddings_key,
            options.embeddings_timeout_seconds,
            options.embeddings_text_characters,
        )
    )


@contextmanager
def embedding(options: Options, pool: MetadataPool) -> Iterator[tuple[list[PeriodicJob], list[TaskKind]]]:
    """Yield the jobs and task kinds that embed documents and remove the vectors of deleted text indexes."""
    remains = DocumentVectors(pool, options.embeddings_model).remove_remains
    jobs = [PeriodicJob("embeddings-of-deleted-indexes", remains, REMAINS_EVERY_SECONDS, UNCHANGED_REST_SECONDS)]
    embeddings = embeddings_of(options)
    if embeddings is None:
        yield jobs, []
        return
    try:
        embed = EmbedDocuments(pool, embeddings)
        yield [*jobs, embed.periodic_job()], [embed.task_kind()]
    finally:
        embeddings.close()
