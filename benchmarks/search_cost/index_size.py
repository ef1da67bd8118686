"""The disk space that text indexes take in the embedded database of a node."""

from __future__ import annotations

from typing import Final

import psycopg

from anvil_durability.databases.postgres import REGIONAL_DATABASE, running_socket_dir, socket_url
from tests.support.node_process import RunningNode

SIZE: Final = """
    SELECT sum(pg_total_relation_size(oid)) FROM pg_class WHERE relname IN ('index_document', 'index_passage')
    """


def index_mib(node: RunningNode) -> float:
    """Return the size of the tables, including their indexes and TOAST data."""
    sockets = running_socket_dir(node.storage[0] / "postgres")
    assert sockets is not None
    with psycopg.connect(socket_url(sockets, REGIONAL_DATABASE)) as connection:
        [(size,)] = connection.execute(SIZE).fetchall()
    return float(size) / (1 << 20)
