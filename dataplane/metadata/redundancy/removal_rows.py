"""Dates the release of blobs, and records up to which time the database knows all releases.

A blob is released when its DeleteObject task is created. All times are Unix seconds by the database's clock.
"""

from __future__ import annotations

from collections.abc import Sequence
from uuid import UUID

from dataplane.metadata.database.arrays import TextArray
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import LEASE, TASK, statement
from dataplane.metadata.tasks.kinds import TaskKind

LEASE_NAME = "removals"
"""The name of a lease that is never acquired or backed up. Its cursor is a time that this database has reached."""
WINDOW_PRIORITY = 2
"""The priority of the DeleteObject tasks that wait for the end of the recovery window."""

_DELETIONS = f"kind = '{TaskKind.DELETE_OBJECT}' AND NOT dead"
_REACHED = f"(cursor ->> 'reached')::float8 FROM {LEASE} WHERE name = '{LEASE_NAME}'"

RELEASE_TIMES = statement(
    f"""
    SELECT key, extract(epoch FROM created)::float8, extract(epoch FROM clock_timestamp() - created)::float8
    FROM {TASK} WHERE {_DELETIONS} AND key = ANY (%(keys)s::text[]) AND key IS NOT NULL
    """
)
REACHED = statement(f"SELECT {_REACHED}")
RECORD_REACHED = statement(
    f"""
    INSERT INTO {LEASE} AS l (name, holder, token, expires, cursor)
    VALUES ('{LEASE_NAME}', '', 1, now(), jsonb_build_object(
        'reached', greatest(extract(epoch FROM clock_timestamp())::float8, %(seconds)s::float8)
    ))
    ON CONFLICT (name) DO UPDATE SET cursor = excluded.cursor WHERE l.cursor -> 'reached' < excluded.cursor -> 'reached'
    """
)
KNOWN_RELEASES = f"""
    SELECT greatest((cursor ->> 'reached')::float8, (
        SELECT extract(epoch FROM max(created))::float8 FROM {TASK} WHERE kind = '{TaskKind.DELETE_OBJECT}'
    ))
    FROM {LEASE} WHERE name = '{LEASE_NAME}'
    """
"""The query for the time up to which the database knows all releases. A new or recovered database returns no row."""
SHORTEN_WAITS = statement(
    f"""
    UPDATE {TASK} SET due = least(now(), created) + make_interval(secs => %(seconds)s::float8)
    WHERE id = ANY (ARRAY(
        SELECT id FROM {TASK} WHERE {_DELETIONS} AND priority = {WINDOW_PRIORITY} AND holder IS NULL
            AND due > least(now(), created) + make_interval(secs => %(seconds)s::float8 + 1)
        LIMIT %(limit)s::bigint FOR UPDATE SKIP LOCKED
    ))
    """
)
_BATCH_TASKS = 10_000

MAX_LAG_SECONDS = 300
ARRIVAL_SECONDS = 60
_DUE = f"SELECT true FROM {TASK} WHERE {_DELETIONS} AND priority = level AND due <= now()"
FALLING_BEHIND = statement(
    f"""
    SELECT CASE WHEN EXISTS (
        SELECT FROM generate_series(0, {WINDOW_PRIORITY}) level,
            LATERAL ({_DUE} AND due < now() - make_interval(secs => %(lag_seconds)s::float8) ORDER BY due LIMIT 1) late
    ) THEN (
        SELECT count(*) >= %(count)s::bigint FROM generate_series(0, {WINDOW_PRIORITY}) level,
            LATERAL ({_DUE} AND due > now() - interval '{ARRIVAL_SECONDS} s' ORDER BY due LIMIT %(count)s::bigint) added
    ) END
    """
)


class RemovalRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def release_times(self, blob_ids: Sequence[UUID]) -> dict[UUID, tuple[float, float]]:
        """Return when each blob was released and how long ago that was. Blobs without a task are omitted."""
        rows = await self._pool.read(RELEASE_TIMES, {"keys": TextArray([str(blob_id) for blob_id in blob_ids])})
        return {UUID(key): (released, age_seconds) for key, released, age_seconds in rows}

    async def is_falling_behind(self, grace_seconds: float, blobs_per_second: float) -> bool:
        """Return whether deletions are minutes late, and new ones still arrive at half this rate or more.

        The half allows for the time that claiming and completing the tasks takes.
        """
        count = 1 + int(blobs_per_second * ARRIVAL_SECONDS / 2)
        parameters = {"lag_seconds": grace_seconds + MAX_LAG_SECONDS, "count": count}
        return bool((await self._pool.read(FALLING_BEHIND, parameters))[0][0])

    async def reached(self) -> float | None:
        rows = await self._pool.read(REACHED, {})
        return float(rows[0][0]) if rows else None

    async def record_reached(self, seconds: float) -> None:
        """Record that the database has reached the present time, or `seconds` if that is later."""
        await self._pool.execute(RECORD_REACHED, {"seconds": seconds})

    async def shorten_waits(self, window_seconds: float) -> None:
        """Advance the tasks that were postponed under a longer recovery window."""
        while await self._pool.execute(SHORTEN_WAITS, {"seconds": window_seconds, "limit": _BATCH_TASKS}):
            pass
