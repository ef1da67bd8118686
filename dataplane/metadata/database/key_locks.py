"""The statement that takes the advisory locks of several object keys until the end of the transaction."""

from __future__ import annotations

from dataplane.metadata.database.tables import statement

# Locks are taken in the order of their ids, not of the keys, so batches cannot deadlock.
LOCK_KEYS = statement(
    """
    SELECT pg_advisory_xact_lock(id) FROM (
        SELECT hashtextextended(key, bucket_id) AS id
        FROM unnest(%(bucket_id)s::bigint[], %(key)s::text[]) AS i (bucket_id, key) ORDER BY 1
    ) locks
    """
)
