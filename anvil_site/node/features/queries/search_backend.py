"""Selects the backend of text indexes: the regional database, or the OpenSearch cluster if one is configured."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from anvil_site.configuration.options import Options
from anvil_site.configuration.region_names import first_region_name
from dataplane.metadata.database.pool import MetadataPool
from dataplane.search.backend import PostgresSearchBackend, SearchBackend
from dataplane.search.opensearch.client import OpenSearchClient
from dataplane.search.opensearch.index import OpenSearchBackend


@contextmanager
def open_search_backend(options: Options, pool: MetadataPool) -> Iterator[SearchBackend]:
    if options.opensearch_url is None:
        yield PostgresSearchBackend(pool)
        return
    index = f"anvil-{first_region_name(options)}"
    cluster = OpenSearchClient(options.opensearch_url, index, options.opensearch_credentials)
    try:
        yield OpenSearchBackend(pool, cluster)
    finally:
        cluster.close()
