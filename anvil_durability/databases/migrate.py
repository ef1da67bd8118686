"""Applies the migrations that the databases lack, on one node at a time."""

from __future__ import annotations

import io
import logging
import time
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from functools import partial

import psycopg
from django.core.management import call_command

from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_durability.databases.initial_schema import load_initial_schema
from anvil_durability.databases.lock_waits import retry_on_lock_timeout
from anvil_durability.databases.long_transactions import disable_timeouts
from anvil_durability.databases.migration_state import APPLIED_QUERY, Migration, expected_migrations, missing_migrations
from dataplane.metadata.database.failover_connection import FailoverConnection

_MIGRATION_LOCK = 0x616E76696C_6D  # This is "anvilm" in ASCII. Only one node migrates at a time.
_LOCK_RETRY_SECONDS = 0.2
_PROGRESS_SECONDS = 2.0

logger = logging.getLogger("anvil_durability.databases.migrate")


def migrate(urls: Mapping[str, str]) -> list[str]:
    """Apply the missing migrations to the databases in `urls`, keyed by alias, and return the changed aliases.

    Django's migration machinery is loaded only if a migration is missing.
    """
    changed = [alias for alias in (GLOBAL_ALIAS, REGIONAL_ALIAS) if lacks_migrations(urls[alias], alias)]
    if not changed:
        return []
    with migration_lock(urls[GLOBAL_ALIAS]):
        # Another node may have migrated first.
        changed = [alias for alias in changed if lacks_migrations(urls[alias], alias)]
        for alias in changed:
            load_initial_schema(urls[alias], alias)
            if not lacks_migrations(urls[alias], alias):
                continue
            expected = expected_migrations(alias)
            apps = {app for app, _ in expected}
            # If one app owns all tables, the other apps' migrations would only waste time.
            only = apps if len(apps) == 1 else ()
            progress = _MigrationProgress(alias, missing_migrations(expected, applied_migrations(urls[alias])))
            command_options = {
                "database": alias,
                "verbosity": 1,
                "no_color": True,
                "interactive": False,
                "stdout": progress,
            }
            retry_on_lock_timeout(alias, partial(call_command, "migrate", *only, **command_options))
    return changed


@contextmanager
def migration_lock(global_url: str) -> Iterator[None]:
    """Wait until no other process migrates, and keep the others waiting."""
    # The lock is transaction-scoped, so it works behind a pooler and is released with this connection.
    with FailoverConnection.connect(global_url, prepare_threshold=None) as connection:
        # Poll, because waiting in a transaction could occupy a pooled connection that the migrating node needs.
        while connection.execute("SELECT pg_try_advisory_xact_lock(%s)", [_MIGRATION_LOCK]).fetchone() != (True,):
            connection.rollback()
            time.sleep(_LOCK_RETRY_SECONDS)
        # The transaction stays idle, and a timeout of the database would release the lock in the middle of a migration.
        disable_timeouts(connection)
        yield
        connection.rollback()


def lacks_migrations(url: str, alias: str) -> bool:
    return bool(missing_migrations(expected_migrations(alias), applied_migrations(url)))


def applied_migrations(url: str) -> list[Migration]:
    with FailoverConnection.connect(url, autocommit=True, prepare_threshold=None) as connection:
        try:
            return [(str(app), str(name)) for app, name in connection.execute(APPLIED_QUERY)]
        except psycopg.errors.UndefinedTable:
            return []


class _MigrationProgress(io.TextIOBase):
    """An output stream for Django's `migrate` that logs progress every few seconds.

    It ignores the migrations of apps that have no tables in this database.
    """

    def __init__(self, database: str, missing: Collection[Migration]) -> None:
        self._database = database
        self._names = [f"{app}.{name}" for app, name in missing]
        self._begun: set[str] = set()
        self._logged_at = time.monotonic()

    def write(self, text: str) -> int:
        if begun := {name for name in self._names if f"Applying {name}..." in text}:
            if time.monotonic() - self._logged_at >= _PROGRESS_SECONDS:
                self._logged_at = time.monotonic()
                logger.info(
                    "Migrating the database",
                    extra={"database": self._database, "done": len(self._begun - begun), "of": len(self._names)},
                )
            self._begun |= begun  # A migration restarts after a lock timeout.
        return len(text)
