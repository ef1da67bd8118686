"""Lets a transaction, such as that of a backup or a migration, last for as long as its client's machine responds."""

from __future__ import annotations

from typing import Any, Final

import psycopg
from psycopg import sql

from dataplane.metadata.database.session_settings import KEEPALIVES, NO_TIMEOUTS

_FIRST_WITH_TRANSACTION_TIMEOUT: Final = 170000


def disable_timeouts(connection: psycopg.Connection[Any]) -> None:
    """Replace the database's timeouts with keepalive probes until the transaction ends.

    This runs no query such as `set_config`, which would fix the snapshot of a repeatable-read transaction.
    """
    settings = {**NO_TIMEOUTS, **KEEPALIVES}
    if connection.info.server_version < _FIRST_WITH_TRANSACTION_TIMEOUT:
        del settings["transaction_timeout"]
    statements = (sql.SQL("SET LOCAL {} = {}").format(sql.Identifier(name), value) for name, value in settings.items())
    connection.execute(sql.SQL("; ").join(statements))
