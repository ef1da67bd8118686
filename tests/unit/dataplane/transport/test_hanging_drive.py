"""A drive that does not answer: those who come after are told to ask others first."""

from __future__ import annotations

import asyncio
import threading

import pytest

from dataplane.transport import drive_executor
from dataplane.transport.drive_executor import DriveExecutor


async def test_a_lane_knows_that_its_drive_hangs(monkeypatch: pytest.MonkeyPatch) -> None:
    lane = DriveExecutor(1, read_threads=2, write_threads=1, max_waiting_jobs=8, timeout_seconds=30)
    began, answer = threading.Event(), threading.Event()

    def stuck() -> str:
        began.set()
        assert answer.wait(10)
        return "late"

    try:
        assert not lane.hangs
        reading = asyncio.create_task(lane.read(stuck))
        assert await asyncio.to_thread(began.wait, 10)
        assert not lane.hangs, "it has only just been asked"
        monkeypatch.setattr(drive_executor, "HANGS_AFTER_SECONDS", -1.0)
        assert lane.hangs
        answer.set()
        assert await reading == "late"
        assert not lane.hangs
    finally:
        answer.set()
        lane.close()
