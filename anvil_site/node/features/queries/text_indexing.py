"""Sets up the indexer of the buckets' text indexes."""

from __future__ import annotations

import math
import time
from contextlib import suppress

from django.db import Error

from anvil_durability.databases.in_thread import in_thread
from anvil_site.node.engine import Engine
from control.services.topology.node_versions import has_nodes_before_0_4
from dataplane.errors import Unavailable
from dataplane.search.backend import SearchBackend
from dataplane.search.indexer.index_documents import DocumentIndexer

VERSION_CHECK_SECONDS = 10.0


def document_indexer(region: str, engine: Engine, words: SearchBackend, *, embeds: bool) -> DocumentIndexer:
    last_result, checked_at = True, -math.inf

    async def has_old_nodes() -> bool:
        nonlocal last_result, checked_at
        if time.monotonic() - checked_at >= VERSION_CHECK_SECONDS:
            with suppress(Error, Unavailable):  # Indexing continues without the global database.
                last_result = await in_thread(has_nodes_before_0_4, region)
            checked_at = time.monotonic()
        return last_result

    return DocumentIndexer(
        engine.metadata.pool,
        engine.objects,
        words,
        keys=engine.content_keys,
        embeds=embeds,
        has_old_nodes=has_old_nodes,
        is_database_full=engine.is_database_full,
    )
