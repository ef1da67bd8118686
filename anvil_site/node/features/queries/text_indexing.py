"""Sets up the indexer of the buckets' text indexes."""

from __future__ import annotations

from anvil_site.node.engine import Engine
from dataplane.search.backend import SearchBackend
from dataplane.search.indexer.index_documents import DocumentIndexer


def document_indexer(engine: Engine, words: SearchBackend, *, embeds: bool) -> DocumentIndexer:
    return DocumentIndexer(
        engine.metadata.pool,
        engine.objects,
        words,
        keys=engine.content_keys,
        embeds=embeds,
        is_database_full=engine.is_database_full,
    )
