"""Migrations wait for a lock only shortly, and try again.

While ALTER TABLE waits for a long reader, such as a backup, every request that needs the table waits behind it.
Must not know: which migrations there are.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable
from typing import Any, Final

from django.db import OperationalError, connections
from psycopg import errors as pg

LOCK_TIMEOUT: Final = "2s"
"""More than `deadlock_timeout`, after which autovacuum makes room."""
PAUSE_SECONDS: Final = 5.0

logger = logging.getLogger(__name__)


def giving_way(alias: str, migrate: Callable[[], object]) -> None:
    """Calls `migrate` until no lock was in its way. A migration that is one transaction is undone when one was."""
    connections[alias].ensure_connection()  # which adds a wrapper too: Django takes away the last one
    while True:
        try:
            with connections[alias].execute_wrapper(_impatiently):
                migrate()
            return
        except OperationalError as error:
            if not isinstance(error.__cause__, pg.LockNotAvailable | pg.DeadlockDetected):
                raise
        logger.warning(
            "A migration waits for a long transaction, such as a backup's: let it end, or end it (pg_stat_activity)",
            extra={"database": alias},
        )
        time.sleep(PAUSE_SECONDS)


def _impatiently(execute: Callable[..., Any], query: str, values: Any, many: bool, context: dict[str, Any]) -> Any:
    """For the transaction only: behind a pooler the session is somebody else's next."""
    if context["connection"].in_atomic_block:
        context["connection"].connection.execute(f"SET LOCAL lock_timeout = '{LOCK_TIMEOUT}'")
    return execute(query, values, many, context)
