"""The settings that every database session needs, regardless of server, database and role defaults.

They are applied to each dedicated session. Behind a pooler, sessions are shared and the defaults themselves must be
correct. `anvil_durability/databases/external_checks.py` checks them before a node starts.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

MINIMUM_SERVER_VERSION = 150000
"""The oldest supported PostgreSQL, as `server_version_num`."""

REQUIRED: Final[Mapping[str, str]] = {
    # Writes lock their rows and then read them. A snapshot taken before the lock would return stale rows.
    "default_transaction_isolation": "read committed",
    "standard_conforming_strings": "on",
    "array_nulls": "on",
    "DateStyle": "ISO, MDY",
    "IntervalStyle": "postgres",
    "bytea_output": "hex",
    "TimeZone": "UTC",
    # A commit that no standby has confirmed is reported only by a warning.
    "client_min_messages": "notice",
}

NO_TIMEOUTS: Final[Mapping[str, str]] = {
    "statement_timeout": "0",
    "lock_timeout": "0",
    "idle_in_transaction_session_timeout": "0",
    "idle_session_timeout": "0",
    "transaction_timeout": "0",
}
"""Settings that disable all timeouts, as PostgreSQL does by default.

Migrations and infrequent work use them, because a short timeout would abort a migration halfway.
"""

KEEPALIVES: Final[Mapping[str, str]] = {
    "tcp_keepalives_idle": "20",
    "tcp_keepalives_interval": "5",
    "tcp_keepalives_count": "4",
}
"""Without these, a transaction whose client was cut off would keep its locks for two hours."""

IDLE_TRANSACTION_TIMEOUT: Final = "8s"
"""The time after which the database aborts an idle transaction.

This releases the locks of a stopped process or a dead host. It is shorter than the data plane's lock timeout of 10 s.
"""

SET: Final = b"""
    SELECT set_config(name, value, %(in_transaction)s::bool)
    FROM unnest(%(names)s::text[], %(values)s::text[]) AS s (name, value)
    WHERE current_setting(name, true) IS NOT NULL AND (name <> 'synchronous_commit' OR current_setting(name) = 'off')
        AND (%(in_transaction)s::bool OR pg_backend_pid() = %(pid)s::int)
    """
"""The statement that applies settings to the session or to the current transaction.

A pooler such as PgBouncer reports a PID that differs from the backend's. In that case session settings would leak to
other clients, so nothing is set and no rows are returned. Transaction settings are always applied. Settings that an
older server does not have are skipped.
"""
