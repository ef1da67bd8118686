"""Runs migrations with a short lock timeout and retries them.

While ALTER TABLE waits for a long-running reader such as a backup, it blocks every request that needs the table.
After a timeout, the migration therefore waits for the blocking transactions to end, without requesting the lock.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from typing import Any, Final

from django.db import Error, OperationalError, connections
from psycopg import errors as pg

LOCK_TIMEOUT: Final = "2s"
"""The lock timeout for migrations. It exceeds `deadlock_timeout`, after which autovacuum yields its lock,
unless it runs to prevent wraparound."""
PAUSE_SECONDS: Final = 5.0
_SAMPLE_SECONDS: Final = 0.5
# Only the statements of autovacuum are logged, because others may contain secrets.
_BLOCKERS: Final = """
    SELECT virtualxid, concat_ws(' ', 'process', pid, nullif(application_name, ''),
        CASE WHEN backend_type = 'autovacuum worker' THEN query END)
    FROM pg_locks LEFT JOIN pg_stat_activity USING (pid)
    WHERE virtualxid = virtualtransaction AND pid = ANY (pg_blocking_pids(%s))
"""
_IS_RUNNING: Final = "SELECT FROM pg_locks WHERE granted AND virtualxid = ANY (%s)"

logger = logging.getLogger("anvil_durability.databases.lock_waits")


def retry_on_lock_timeout(alias: str, migrate: Callable[[], object]) -> None:
    """Call `migrate`, retrying after a lock timeout or deadlock. An atomic migration is rolled back before a retry."""
    # Connect first: connecting adds a wrapper too, and Django removes the last one.
    connections[alias].ensure_connection()
    while True:
        attempt = _Attempt(alias)
        try:
            with attempt.watching(), connections[alias].execute_wrapper(attempt.execute):
                migrate()
            return
        except OperationalError as error:
            if not isinstance(error.__cause__, pg.LockNotAvailable | pg.DeadlockDetected):
                raise
        logger.warning(
            "A migration waits for a long transaction or a vacuum, and continues when that has ended",
            extra={"database": alias, "reason": "; ".join(attempt.blockers.values()) or "see pg_stat_activity"},
        )
        time.sleep(PAUSE_SECONDS)
        while attempt.is_blocked():
            time.sleep(PAUSE_SECONDS)


class _Attempt:
    def __init__(self, alias: str) -> None:
        self.blockers: dict[str, str] = {}
        """A description of each transaction that last blocked a statement, by its virtual ID."""
        self._alias = alias
        self._running: tuple[int, float] | None = None
        """The server process of the running statement, and the monotonic time of its start."""

    def execute(self, execute: Callable[..., Any], query: str, values: Any, many: bool, context: dict[str, Any]) -> Any:
        """Execute a query with a lock timeout. The timeout is transaction-local, because a pooler shares sessions."""
        if context["connection"].in_atomic_block:
            prepare = f"SELECT pg_backend_pid(), set_config('lock_timeout', '{LOCK_TIMEOUT}', true)"
            self._running = context["connection"].connection.execute(prepare).fetchone()[0], time.monotonic()
        try:
            return execute(query, values, many, context)
        finally:
            self._running = None

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Record the blockers from a second session, because PostgreSQL names them only during the wait."""
        ended = threading.Event()
        thread = threading.Thread(target=self._watch, args=(ended,), name="migration-blockers", daemon=True)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()

    def is_blocked(self) -> bool:
        with connections[self._alias].cursor() as cursor:
            cursor.execute(_IS_RUNNING, [list(self.blockers)])
            return bool(cursor.rowcount)

    def _watch(self, ended: threading.Event) -> None:
        while not ended.wait(_SAMPLE_SECONDS):
            if (running := self._running) is not None and time.monotonic() - running[1] >= _SAMPLE_SECONDS:
                with suppress(Error), closing(connections[self._alias]) as session, session.cursor() as cursor:
                    cursor.execute(_BLOCKERS, [running[0]])
                    self.blockers = dict(cursor.fetchall()) or self.blockers
