"""Opens a worker's asynchronous connection to the global database, for `control/directory/current_reads.py`."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager

from anvil_durability.databases.configured_urls import urls_by_alias
from anvil_durability.databases.database_urls import to_writable
from anvil_durability.databases.db_router import GLOBAL_ALIAS
from anvil_site.configuration.options import Options
from anvil_site.node.connection_budget import limit_orm_pools, worker_pools
from control.global_copy.link import LINK
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.database.standby_reads import StandbyReader


@asynccontextmanager
async def open_global_reader(options: Options, standby: str | None) -> AsyncIterator[DatabaseReader | None]:
    """Yield None if no connection can be spared, or if the region may need its copy, which only Django can use."""
    size = worker_pools(options).global_reads
    if not size or LINK.settings is not None:
        yield None
        return
    limit_orm_pools(options, has_global_reader=True)
    url = to_writable(urls_by_alias(options)[GLOBAL_ALIAS])
    async with AsyncExitStack() as stack:
        # A lock timeout would be reported as a conflict about an object. The statement timeout applies instead.
        pool = MetadataPool(url, size=size, prepare=options.prepared_statements, is_measured=False, lock_seconds=0)
        await pool.open(is_needed=False)
        stack.push_async_callback(pool.close)
        if fallback := StandbyReader(pool, standby) if standby else None:
            stack.push_async_callback(fallback.close)
        yield fallback or pool
