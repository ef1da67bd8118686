"""What a store's health check makes of slow answers and of pauses of its own process."""

from __future__ import annotations

import asyncio
import logging

import pytest

from dataplane.runtime.clock import SystemClock
from dataplane.transport.base import StoreFailed, StoreSpace
from dataplane.transport.probes import StoreProbes

SPACE = StoreSpace(100, 50, 0, 1)


def test_a_pause_of_the_machine_does_not_fail_a_store() -> None:
    class PausedLoop(asyncio.SelectorEventLoop):
        paused_seconds = 0.0

        def time(self) -> float:
            return super().time() + self.paused_seconds

    loop = PausedLoop()

    async def probe() -> StoreSpace:
        loop.paused_seconds = 3600
        for _ in range(100):
            await asyncio.sleep(0)
        return SPACE

    async def check() -> object:
        return (await StoreProbes({1: probe}, fresh_seconds=0, wait_seconds=120, clock=SystemClock()).spaces())[1]

    with asyncio.Runner(loop_factory=lambda: loop) as runner:
        assert runner.run(check()) == SPACE


async def test_a_slow_store_is_a_warning_until_it_fails(caplog: pytest.LogCaptureFixture) -> None:
    may_fail, has_failed = asyncio.Event(), asyncio.Event()

    async def probe() -> StoreSpace:
        await may_fail.wait()
        has_failed.set()
        raise StoreFailed("Input/output error")

    probes = StoreProbes({1: probe}, fresh_seconds=3600, wait_seconds=0.01, clock=SystemClock())
    assert "timed out" in str((await probes.spaces())[1])
    may_fail.set()
    await has_failed.wait()
    assert "Input/output error" in str(probes.known()[1])
    assert [(record.levelno, record.message) for record in caplog.records] == [
        (logging.WARNING, "Store is slow to answer"),
        (logging.ERROR, "Store health check failed"),
    ]
