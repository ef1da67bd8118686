"""Hands a process's request counts to the regional database exactly once."""

from __future__ import annotations

import json
from datetime import date
from uuid import uuid4

from dataplane.contracts.usage import COUNTERS, UsageCounts
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import USAGE_BATCH, USAGE_WRITER, statement

ADD_BATCH = statement(
    f"""
    WITH accepted AS (
        INSERT INTO {USAGE_WRITER} AS w (id, batch) VALUES (%(writer)s::uuid, %(batch)s::bigint)
        ON CONFLICT (id) DO UPDATE SET batch = excluded.batch, updated = excluded.updated WHERE w.batch < excluded.batch
        RETURNING id
    )
    INSERT INTO {USAGE_BATCH} (day, counts) SELECT %(day)s::text::date, %(counts)s::text::jsonb FROM accepted
    """
)


class BatchWriter:
    """Keeps counts until the database has confirmed them. They take memory for each bucket and day of an outage."""

    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool
        self._id = uuid4()
        self._number = 0
        self._waiting: dict[date, UsageCounts] = {}
        self._unconfirmed: dict[str, object] | None = None
        """A batch that the database may have. It must be sent again as it is."""

    def add(self, day: date, counts: UsageCounts) -> None:
        for payer, values in counts.items():
            sums = self._waiting.setdefault(day, {}).setdefault(payer, [0] * len(COUNTERS))
            sums[:] = map(sum, zip(sums, values, strict=True))

    async def write(self) -> None:
        """Write all counts. After a `DomainError`, the next call goes on."""
        while self._unconfirmed is not None or self._waiting:
            if self._unconfirmed is None:
                self._unconfirmed = self._next_batch()
            await self._pool.execute(ADD_BATCH, self._unconfirmed)
            self._unconfirmed = None

    def _next_batch(self) -> dict[str, object]:
        day = min(self._waiting)
        rows = [
            payer._asdict() | {name: value for name, value in zip(COUNTERS, values, strict=True) if value}
            for payer, values in self._waiting.pop(day).items()
        ]
        self._number += 1
        return {"writer": self._id, "batch": self._number, "day": day.isoformat(), "counts": json.dumps(rows)}
