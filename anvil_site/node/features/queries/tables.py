"""Sets up a worker's Iceberg catalog."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import partial

from control.deployment import get_deployment
from control.iam.keys import TEMPORARY_KEY_PREFIX, new_key_id
from dataplane.metadata.database.pool import MetadataPool
from dataplane.tables.catalog import TableCatalog, is_installed


@contextmanager
def open_table_catalog(pool: MetadataPool, jwt_secret: str) -> Iterator[TableCatalog | None]:
    """Yield the catalog, or None if the `iceberg` extra is not installed."""
    catalog = TableCatalog(pool, get_deployment().key_ring, jwt_secret, partial(new_key_id, TEMPORARY_KEY_PREFIX))
    with closing(catalog):
        yield catalog if is_installed() else None
