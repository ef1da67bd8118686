"""The estimate of a server key's uses follows the journal."""

from __future__ import annotations

from dataplane.jobs.key_usage import KeyUsageJob
from dataplane.tasks.leased import LeaseManager
from dataplane.telemetry import metrics
from tests.support.doubles.memory_tasks import MemoryPassRows


class Region:
    """With so many changes; `uses` of a key as a steward counts them."""

    def __init__(self) -> None:
        self.changes = 0
        self._rows = MemoryPassRows()

    async def uses(self, key_id: str) -> int:
        async def changes() -> int:
            return self.changes

        async def enforce_limit(uses: int) -> None:
            reported.append(uses)

        reported: list[int] = []
        job = KeyUsageJob(key_id, changes, self._rows, enforce_limit)
        await job.periodic_job(LeaseManager(self._rows, "test")).run()
        [metric] = metrics.SERVER_KEY_USES.collect()
        assert reported == [metric.samples[0].value]
        return reported[0]


async def test_uses_are_counted_since_the_key_is_the_current_one() -> None:
    region = Region()
    region.changes = 1000
    assert await region.uses("primary") == 1000
    region.changes = 1500
    assert await region.uses("2027") == 0
    region.changes = 1700
    assert await region.uses("2027") == 200
    assert await region.uses("primary") == 1700
