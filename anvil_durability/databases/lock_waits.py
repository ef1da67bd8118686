"""Runs migrations with a short lock timeout and retries them.

While ALTER TABLE waits for a long-running reader such as a backup, it blocks every request that needs the table.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable
from typing import Any, Final

from django.db import OperationalError, connections
from psycopg import errors as pg

LOCK_TIMEOUT: Final = "2s"
"""The lock timeout for migrations. It exceeds `deadlock_timeout`, after which autovacuum yields its lock."""
PAUSE_SECONDS: Final = 5.0

logger = logging.getLogger("anvil_durability.databases.lock_waits")


def retry_on_lock_timeout(alias: str, migrate: Callable[[], object]) -> None:
    """Call `migrate`, retrying after a lock timeout or deadlock. An atomic migration is rolled back before a retry."""
    # Connect first: connecting adds a wrapper too, and Django removes the last one.
    connections[alias].ensure_connection()
    while True:
        try:
            with connections[alias].execute_wrapper(_execute_with_lock_timeout):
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


def _execute_with_lock_timeout(
    execute: Callable[..., Any], query: str, values: Any, many: bool, context: dict[str, Any]
) -> Any:
    """Execute a query with a lock timeout. The timeout is transaction-local, because a pooler shares sessions."""
    if context["connection"].in_atomic_block:
        context["connection"].connection.execute(f"SET LOCAL lock_timeout = '{LOCK_TIMEOUT}'")
    return execute(query, values, many, context)
