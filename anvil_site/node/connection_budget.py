"""Divides a node's database connections among its workers, so that more workers do not need more connections."""

from __future__ import annotations

import os
from typing import NamedTuple

from django.db import connections

from anvil_durability.databases.database_urls import ORM_POOL_SIZE
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_site.configuration.options import Options
from anvil_site.configuration.resources import usable_resources

_BASE_CONNECTIONS = 40
"""The connections of the steward, the supervisor, the database agent, health checks and commands."""
_LISTEN_CONNECTIONS = 1
_LEAST_GLOBAL_ORM = 4
SMALL_IDLE_SECONDS = 5.0
"""The time after which a small node closes a spare connection. Each one takes 2 to 3 MiB in PostgreSQL."""


class WorkerPools(NamedTuple):
    objects: int
    global_orm: int
    regional_orm: int

    @property
    def global_reads(self) -> int:
        """The connections that `global_orm` can spare for the directory's `reader`."""
        return int(self.global_orm > _LEAST_GLOBAL_ORM)


def worker_pools(options: Options) -> WorkerPools:
    """Return the pool sizes of each worker. A single node has its database to itself and keeps the full sizes."""
    if usable_resources(os.environ).is_small:
        return WorkerPools(options.database_pool_size or 3, _LEAST_GLOBAL_ORM, 3)
    workers = 1 if options.cluster_secret is None else options.workers

    def share(total: int, least: int, most: int) -> int:
        return min(max(total // workers, least), most)

    objects = options.database_pool_size or share(32, 4, 8)
    return WorkerPools(objects, share(32, _LEAST_GLOBAL_ORM, ORM_POOL_SIZE), share(16, 2, ORM_POOL_SIZE))


def node_connections(options: Options) -> int:
    """Return the number of connections to reserve for this node."""
    return _BASE_CONNECTIONS + options.workers * (sum(worker_pools(options)) + _LISTEN_CONNECTIONS)


def limit_orm_pools(options: Options, *, has_global_reader: bool = False) -> None:
    """Limit Django's pools to the share of this worker. Call this before they grow."""
    pools = worker_pools(options)
    global_size = pools.global_orm - (pools.global_reads if has_global_reader else 0)
    for alias, size in ((GLOBAL_ALIAS, global_size), (REGIONAL_ALIAS, pools.regional_orm)):
        if (pool := getattr(connections[alias], "pool", None)) is not None:
            if usable_resources(os.environ).is_small:
                pool.max_idle = SMALL_IDLE_SECONDS
            pool.resize(pool.min_size, size)
