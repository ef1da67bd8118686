"""The spool's expiry where clocks jump and drives hang."""

from __future__ import annotations

import os
import threading
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from dataplane.jobs.cleanup.expire_spool import SpoolCleanupJob
from dataplane.runtime.clock import SystemClock
from tests.support.engine import make_stores


class SetClock(SystemClock):
    """The system's, for a test to set forward, and to let time go by."""

    ahead = timedelta()
    later = 0.0

    def now(self) -> datetime:
        return super().now() + self.ahead

    def monotonic(self) -> float:
        return super().monotonic() + self.later


async def test_a_clock_that_is_set_forward_ages_no_file(tmp_path: Path) -> None:
    stores, clock = make_stores(tmp_path, 1), SetClock()
    stores.transport.close()
    file = stores.paths[0] / "tmp/00/young.0.aa"
    file.write_bytes(b"half")
    job = SpoolCleanupJob(stores.ids, expire_after_seconds=60.0, clock=clock)
    clock.ahead = timedelta(days=1)
    await job.run()
    assert file.exists()
    clock.ahead, clock.later = timedelta(days=1, minutes=2), 120.0
    await job.run()
    assert not file.exists()


async def test_a_store_that_hangs_holds_up_no_other(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    stores, answers, asked = make_stores(tmp_path, 2), threading.Event(), 0
    stores.transport.close()
    hanging, working = stores.paths
    for path in stores.paths:
        (path / "tmp/00/old.0.aa").write_bytes(b"half")
        os.utime(path / "tmp/00/old.0.aa", (1, 1))
    walk = os.walk

    def walk_or_hang(directory: Path, **options: Any) -> Any:
        nonlocal asked
        if directory.is_relative_to(hanging):
            asked += 1
            assert answers.wait(30)
        return walk(directory, **options)

    monkeypatch.setattr(os, "walk", walk_or_hang)
    job = SpoolCleanupJob(stores.ids, timeout_seconds=0.05)
    await job.run()
    await job.run()
    assert asked == 1, "not asked again before it has answered"
    assert not (working / "tmp/00/old.0.aa").exists()
    answers.set()
    await SpoolCleanupJob(stores.ids).run()
    assert not (hanging / "tmp/00/old.0.aa").exists()
    await job.run()
