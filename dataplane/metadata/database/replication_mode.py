"""Recognizes a PostgreSQL server whose failover would lose commits."""

from __future__ import annotations

IS_ASYNCHRONOUS = """(
    EXISTS (SELECT FROM pg_stat_replication)
    AND (current_setting('synchronous_standby_names') = '' OR current_setting('synchronous_commit') = 'local')
)"""
"""Whether the server has a standby for which commits do not wait. It matters if a URL lists that standby."""
ASYNCHRONOUS_ADVICE = (
    "commits do not wait for the standby, so a failover would lose acknowledged writes. Set synchronous_standby_names "
    "and synchronous_commit = on, or list only the primary in the URL."
)
