"""When the graph of a large vector index is made."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from dataplane.search.vectors.upkeep_job import BULK_LOAD_THRESHOLD, MAX_WAITS, VectorJob


@dataclass
class Upkeep:
    count: int = 0
    lacks: str | None = "an index"

    async def deleted(self) -> int | None:
        return None

    async def written(self) -> int:
        return self.count

    async def next_without_graph(self) -> str | None:
        return self.lacks


async def test_a_bulk_load_is_waited_for() -> None:
    upkeep: Any = Upkeep()
    job = VectorJob(upkeep)
    assert await job.is_due(), "what was there before the job"
    upkeep.count += 2 * BULK_LOAD_THRESHOLD
    assert not await job.is_due()
    assert await job.is_due(), "it has ended"
    for _ in range(MAX_WAITS):
        upkeep.count += 2 * BULK_LOAD_THRESHOLD
        assert not await job.is_due()
    upkeep.count += 2 * BULK_LOAD_THRESHOLD
    assert await job.is_due(), "not for ever"
