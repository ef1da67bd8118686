"""Selects the backend of text indexes: the regional database, or the OpenSearch cluster if one is configured."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from anvil_site.configuration.options import Options
from dataplane.metadata.database.pool import MetadataPool
from dataplane.search.backend import DatabaseWords, WordStore
from dataplane.search.opensearch.client import OpenSearch
from dataplane.search.opensearch.index import OpenSearchWords


@contextmanager
def document_words(options: Options, pool: MetadataPool) -> Iterator[WordStore]:
    if options.opensearch_url is None:
        yield DatabaseWords(pool)
        return
    cluster = OpenSearch(options.opensearch_url, f"anvil-{options.region}", options.opensearch_credentials)
    try:
        yield OpenSearchWords(pool, cluster)
    finally:
        cluster.close()
