"""The figures of docs/deploy/own-postgresql.md cover the pools of a node."""

from __future__ import annotations

import pytest

from anvil_site.configuration.option_sources import load_options
from anvil_site.node.connection_budget import node_connections, worker_pools

IN_CLUSTER = {"CLUSTER_SECRET": "0123456789abcdef" * 4}


@pytest.mark.parametrize("workers", [*range(1, 10), 64])
def test_the_documented_limits_suffice(workers: int) -> None:
    given = {"WORKERS": str(workers)}
    assert node_connections(load_options(given | IN_CLUSTER)) <= 128 + 11 * max(0, workers - 8)
    assert node_connections(load_options(given)) == 40 + 29 * workers


def test_a_configured_pool_size_is_kept() -> None:
    assert worker_pools(load_options(IN_CLUSTER | {"WORKERS": "8", "DATABASE_POOL_SIZE": "20"})).objects == 20
