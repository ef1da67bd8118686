"""The two databases: `default` is the global one (app `control` and Django's own), `regional` holds `metadata`."""

from __future__ import annotations

import os
from typing import Any

from anvil_durability.databases.database_urls import POOL_VARIABLE, DatabaseUrlError, django_database
from anvil_site.configuration.option_sources import option_text

DATABASE_ROUTERS = ["anvil_durability.databases.db_router.DatabaseRouter"]


def _database(variable: str, name: str) -> dict[str, Any]:
    # Commands that need the database get the real URL from `database_access.py`.
    placeholder = django_database(f"postgresql:///{name}?host=/nonexistent/anvil-has-no-database-url")
    try:
        url = option_text(variable, os.environ)
        database = django_database(url, pool_size=int(os.environ.get(POOL_VARIABLE, "0"))) if url else placeholder
    except DatabaseUrlError:
        database = placeholder  # System check E006 reports the invalid URL.
    # Server-side cursors need a dedicated session, which a transaction pooler does not provide.
    return {**database, "DISABLE_SERVER_SIDE_CURSORS": True}


DATABASES: dict[str, dict[str, Any]] = {
    "default": _database("GLOBAL_DATABASE_URL", "anvil_global"),
    "regional": _database("REGIONAL_DATABASE_URL", "anvil_regional"),
}
