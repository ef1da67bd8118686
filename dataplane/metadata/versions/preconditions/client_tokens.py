"""Expires the idempotency tokens that let clients retry requests. Each new token deletes some old ones."""

from __future__ import annotations

from dataplane.metadata.database.tables import Statement, statement

TOKEN_SECONDS = 86_400.0
"""The minimum time for which a token is stored. Clients retry within minutes."""
TOKEN_PRUNE_LIMIT = 4
"""The number of expired tokens deleted per new token, which limits the table to about one day of requests."""


def prune_statement(table: str) -> Statement:
    """Return the statement that deletes up to `limit` tokens older than `older_than_seconds` from `table`."""
    return statement(
        f"""
        DELETE FROM {table} WHERE (bucket_id, token) IN (
            SELECT bucket_id, token FROM {table}
            WHERE created < now() - make_interval(secs => %(older_than_seconds)s::float8)
            ORDER BY created LIMIT %(limit)s::bigint
            FOR UPDATE SKIP LOCKED
        )
        """
    )
