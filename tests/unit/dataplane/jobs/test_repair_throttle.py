"""The pace of repairs, on a clock that advances only by work and pauses."""

from __future__ import annotations

import asyncio

import pytest

from dataplane.jobs.redundancy.repair_throttle import RepairThrottle
from tests.support.doubles.memory_tasks import ManualClock

MIB = 1 << 20
STEPS = 5000


@pytest.mark.parametrize(
    ("limit", "state", "hardware", "expected"),
    [
        pytest.param(None, "idle", 1000, 1000, id="full speed without clients"),
        pytest.param(None, "busy", 1000, 300, id="a share of the time under load"),
        pytest.param(None, "busy", 500, 150, id="less on contended drives"),
        pytest.param(None, "busy", 100, 64, id="never starved"),
        pytest.param(None, "urgent", 1000, 1000, id="full speed without a spare shard"),
        pytest.param(10 * MIB, "urgent", 1000, 10, id="a fixed limit always holds"),
        pytest.param(100 * MIB, "busy", 200, 100, id="a fixed limit ignores clients"),
    ],
)
async def test_rate_in_mib_per_second(
    monkeypatch: pytest.MonkeyPatch, limit: int | None, state: str, hardware: int, expected: int
) -> None:
    clock = ManualClock()

    async def advance(seconds: float) -> None:
        clock.seconds += max(0.0, seconds)

    async def is_busy() -> bool:
        return state != "idle"

    monkeypatch.setattr(asyncio, "sleep", advance)
    throttle, began = RepairThrottle(1, is_busy=is_busy, clock=clock), clock.seconds
    throttle.set(limit)
    for step in range(STEPS):
        await throttle.pace(MIB, is_urgent=state == "urgent")
        await advance((1.9 if step % 2 else 0.1) / hardware)
    assert STEPS / (clock.seconds - began) == pytest.approx(expected, rel=0.03)
