"""Queues access log lines in the database until they are delivered to their target bucket.

The delivering process claims rows for a limited time, stores the log object and then deletes the rows. A crash in
between causes a duplicate delivery, never a loss.
"""

from __future__ import annotations

from collections.abc import Sequence

from dataplane.contracts.log_lines import ClaimedLogBatch, LogBatch, LogDestination, LogSource
from dataplane.metadata.database.arrays import Int8Array, TextArray
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import ACCESS_LOG, statement

CLAIM_SECONDS = 60.0
"""The duration of a claim on rows. A healthy store writes a log object of a few megabytes in about a second."""

ADD = statement(
    f"""
    INSERT INTO {ACCESS_LOG} (due, target_bucket, prefix, folders, day, source_bucket, source_owner, lines)
    SELECT clock_timestamp() + make_interval(secs => roll_seconds), target_bucket, prefix, folders, day,
        source_bucket, source_owner, lines
    FROM unnest(%(roll_seconds)s::bigint[], %(target_bucket)s::text[], %(prefix)s::text[],
        %(folders)s::text[], %(day)s::text[], %(source_bucket)s::text[], %(source_owner)s::text[], %(lines)s::text[])
        AS given (roll_seconds, target_bucket, prefix, folders, day, source_bucket, source_owner, lines)
    """
)

DUE = statement(
    f"""
    SELECT DISTINCT target_bucket, prefix, folders, day FROM (
        SELECT target_bucket, prefix, folders, day FROM {ACCESS_LOG}
        WHERE due <= now() AND (taken IS NULL OR taken < now() - make_interval(secs => %(taken_seconds)s::float8))
        ORDER BY due
        LIMIT %(limit)s::bigint
    ) AS due
    """
)

CLAIM = statement(
    f"""
    UPDATE {ACCESS_LOG} SET taken = clock_timestamp()
    WHERE id IN (
        SELECT id FROM {ACCESS_LOG}
        WHERE target_bucket = %(target_bucket)s::text AND prefix = %(prefix)s::text
            AND folders = %(folders)s::text AND day = %(day)s::text
            AND (taken IS NULL OR taken < clock_timestamp() - make_interval(secs => %(taken_seconds)s::float8))
        ORDER BY id
        LIMIT %(limit)s::bigint
        FOR UPDATE SKIP LOCKED
    )
    RETURNING id, source_bucket, source_owner, lines
    """
)

DELETE = statement(f"DELETE FROM {ACCESS_LOG} WHERE id = ANY (%(ids)s::bigint[])")

EXPIRE = statement(
    f"""
    DELETE FROM {ACCESS_LOG}
    WHERE target_bucket = %(target_bucket)s::text AND due < now() - make_interval(secs => %(seconds)s::float8)
    """
)

DELETE_FOR_BUCKET = statement(f"DELETE FROM {ACCESS_LOG} WHERE target_bucket = %(target_bucket)s::text")


class AccessLogRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def add(self, waiting: Sequence[LogBatch]) -> None:
        await self._pool.execute(
            ADD,
            {
                "roll_seconds": Int8Array([each.roll_seconds for each in waiting]),
                "target_bucket": TextArray([each.destination.target_bucket for each in waiting]),
                "prefix": TextArray([each.destination.prefix for each in waiting]),
                "folders": TextArray([each.destination.folders for each in waiting]),
                "day": TextArray([each.destination.day for each in waiting]),
                "source_bucket": TextArray([each.source.bucket for each in waiting]),
                "source_owner": TextArray([each.source.owner for each in waiting]),
                "lines": TextArray([each.text for each in waiting]),
            },
        )

    async def due(self, *, limit: int) -> list[LogDestination]:
        """Return destinations with rows that are due. Only `limit` rows are examined, so there may be more."""
        rows = await self._pool.read(DUE, {"limit": limit, "taken_seconds": CLAIM_SECONDS})
        return [LogDestination(*row) for row in rows]

    async def take(self, destination: LogDestination, *, limit: int) -> list[ClaimedLogBatch]:
        """Claim the oldest unclaimed rows of a destination and return them in order."""
        parameters = {**destination._asdict(), "limit": limit, "taken_seconds": CLAIM_SECONDS}
        rows = await self._pool.fetch(CLAIM, parameters)
        return sorted(
            (ClaimedLogBatch(row[0], LogSource(row[1], row[2]), row[3]) for row in rows), key=lambda taken: taken.id
        )

    async def delete(self, ids: Sequence[int]) -> None:
        await self._pool.execute(DELETE, {"ids": Int8Array(ids)})

    async def expire(self, target_bucket: str, seconds: float) -> int:
        """Delete the rows that have been due for longer than `seconds`, and return their number."""
        return await self._pool.execute(EXPIRE, {"target_bucket": target_bucket, "seconds": seconds})

    async def forget(self, target_bucket: str) -> int:
        """Delete the rows for a target bucket, and return their number."""
        return await self._pool.execute(DELETE_FOR_BUCKET, {"target_bucket": target_bucket})
