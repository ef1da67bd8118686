"""Reads the URLs of the global and the regional database from a node's options."""

from __future__ import annotations

from anvil_durability.databases.database_urls import to_writable
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_durability.options import DurabilityOptions


def urls_by_alias(options: DurabilityOptions) -> dict[str, str]:
    if options.global_database_url is None or options.regional_database_url is None:
        raise RuntimeError("the databases are not open: call open_databases first")
    return {
        GLOBAL_ALIAS: to_writable(options.global_database_url),
        REGIONAL_ALIAS: to_writable(options.regional_database_url),
    }
