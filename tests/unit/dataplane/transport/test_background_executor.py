"""The thread for background work: one thing at a time, last in line, and never the reason that something waits."""

from __future__ import annotations

import asyncio
import os
import threading

import pytest

from dataplane.transport.background_executor import MAX_WAITING_JOBS, BackgroundExecutor
from dataplane.transport.base import StoreFailed


async def test_jobs_run_one_by_one_in_a_nice_thread() -> None:
    lane = BackgroundExecutor("quiet")
    running = 0

    def job() -> tuple[int, int]:
        nonlocal running
        running += 1
        assert running == 1
        nice = os.getpriority(os.PRIO_PROCESS, threading.get_native_id())
        running -= 1
        return threading.get_ident(), nice

    found = await asyncio.gather(*(lane.run(job) for _ in range(10)))
    assert len({thread for thread, _ in found}) == 1
    assert {nice for _, nice in found} == {19}
    assert os.getpriority(os.PRIO_PROCESS, 0) < 19, "only that thread"
    lane.close()


async def test_failures_come_back() -> None:
    lane = BackgroundExecutor("quiet")
    with pytest.raises(ZeroDivisionError):
        await lane.run(lambda: 1 // 0)
    assert await lane.run(lambda: "still there") == "still there"
    lane.close()


async def test_a_drive_that_hangs_is_told_and_piles_up_nothing() -> None:
    lane, free, done = BackgroundExecutor("quiet"), threading.Event(), []
    try:
        hanging = asyncio.create_task(lane.run(free.wait))
        await asyncio.sleep(0)
        for number in range(MAX_WAITING_JOBS - 1):
            with pytest.raises(StoreFailed, match="did not answer"):
                await lane.run(lambda number=number: done.append(number), timeout_seconds=0.001)  # type: ignore[misc]
        with pytest.raises(StoreFailed, match="does not answer"):
            await lane.run(lambda: None)
    finally:
        free.set()
    assert await hanging
    assert await lane.run(lambda: "again") == "again"
    assert len(done) == MAX_WAITING_JOBS - 1, "what was begun runs to its end"
    lane.close()


async def test_closing_does_not_wait_for_a_drive_that_hangs() -> None:
    lane, begun, free = BackgroundExecutor("quiet"), threading.Event(), threading.Event()

    def hang() -> bool:
        begun.set()
        return free.wait()

    try:
        hanging = asyncio.create_task(lane.run(hang))
        waiting = asyncio.create_task(lane.run(lambda: "never"))
        assert await asyncio.to_thread(begun.wait, 10)
        lane.close()
        with pytest.raises(asyncio.CancelledError):
            await waiting
    finally:
        free.set()
    assert await hanging
