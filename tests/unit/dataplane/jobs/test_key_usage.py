"""How much a server key has sealed, and when an operator is told."""

from __future__ import annotations

import logging

import pytest

from dataplane.jobs.key_usage import WARNING_THRESHOLD, KeyUsageJob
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

        await KeyUsageJob(key_id, changes, self._rows).periodic_job(LeaseManager(self._rows, "test")).run()
        [metric] = metrics.SERVER_KEY_USES.collect()
        return int(metric.samples[0].value)


async def test_uses_are_counted_since_the_key_is_the_current_one() -> None:
    region = Region()
    region.changes = 1000
    assert await region.uses("primary") == 1000
    region.changes = 1500
    assert await region.uses("2027") == 0
    region.changes = 1700
    assert await region.uses("2027") == 200
    assert await region.uses("primary") == 1700


async def test_a_warning_comes_long_before_the_bound(caplog: pytest.LogCaptureFixture) -> None:
    region = Region()
    region.changes = WARNING_THRESHOLD - 1
    await region.uses("primary")
    assert not caplog.records
    region.changes = WARNING_THRESHOLD
    with caplog.at_level(logging.WARNING):
        await region.uses("primary")
    assert "rotate it" in caplog.text
