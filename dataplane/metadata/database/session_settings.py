"""What every session with a database must have, whatever the defaults of the server, the database and the role.

A session of our own is given it. Behind a pooler sessions are shared, so the defaults themselves must be right there:
`anvil_site/databases/given_databases.py` looks at them before a node starts. Must not know: how a connection is made.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

MINIMUM_SERVER_VERSION = 150000
"""The oldest supported PostgreSQL, as `server_version_num`."""

NEEDED: Final[Mapping[str, str]] = {
    # Every write locks its rows and looks at them then. In a snapshot of before the lock it would decide on old ones.
    "default_transaction_isolation": "read committed",
    "standard_conforming_strings": "on",
    "array_nulls": "on",
    "DateStyle": "ISO, MDY",
    "IntervalStyle": "postgres",
    "bytea_output": "hex",
    "TimeZone": "UTC",
}

PATIENT: Final[Mapping[str, str]] = {
    "statement_timeout": "0",
    "lock_timeout": "0",
    "idle_in_transaction_session_timeout": "0",
    "idle_session_timeout": "0",
    "transaction_timeout": "0",
}
"""For sessions that migrate and do rare work: a short default would end a migration halfway. PostgreSQL's own."""

STANDSTILL: Final = "8s"
"""After which the database ends a transaction of ours that stands still: its process was stopped or its host is gone,
and others wait for its locks. Less than the 10 s that a statement of the data plane waits for a lock."""

SET: Final = b"""
    SELECT set_config(name, value, %(in_transaction)s::bool)
    FROM unnest(%(names)s::text[], %(values)s::text[]) AS s (name, value)
    WHERE current_setting(name, true) IS NOT NULL AND (name <> 'synchronous_commit' OR current_setting(name) = 'off')
        AND (%(in_transaction)s::bool OR pg_backend_pid() = %(pid)s::int)
    """
"""Behind a pooler the server's process is another than the one that the connection was told: PgBouncer tells numbers of
its own. A session's settings would then be somebody else's next, and are left alone; a transaction's are set.
A server of an older version does not know them all. No row comes back where nothing may be set."""
