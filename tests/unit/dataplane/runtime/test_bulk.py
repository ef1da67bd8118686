"""Large transfers and small requests share an event loop without starving each other."""

from __future__ import annotations

import asyncio
import os
import socket
from types import SimpleNamespace

import pytest

from dataplane.runtime import bulk
from dataplane.runtime.bulk import bulk_threads, bulk_turn


class Load:
    """Sixteen transfers whose steps take one millisecond each on a simulated CPU clock."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.seconds = 0.0
        self.steps: list[int] = []
        monkeypatch.setattr(bulk, "time", SimpleNamespace(thread_time=lambda: self.seconds))
        self.tasks = [asyncio.create_task(self._transfer(number)) for number in range(16)]

    async def _transfer(self, number: int) -> None:
        for _ in range(20):
            await bulk_turn()
            self.seconds += 0.001
            self.steps.append(number)


async def test_a_small_request_waits_for_at_most_one_step(monkeypatch: pytest.MonkeyPatch) -> None:
    client, server = socket.socketpair()
    reader, writer = await asyncio.open_connection(sock=server)
    load, waits = Load(monkeypatch), []
    with client:
        while (before := len(load.steps)) < 320:
            client.send(b"x")
            await reader.readexactly(1)
            waits.append(len(load.steps) - before)
    writer.close()
    await writer.wait_closed()
    assert max(waits) == 1
    assert load.steps == list(range(16)) * 20


async def test_transfers_keep_a_share_of_a_busy_loop(monkeypatch: pytest.MonkeyPatch) -> None:
    load = Load(monkeypatch)
    while len(load.steps) < 320:
        load.seconds += 0.005
        await asyncio.sleep(0)
    assert 0.2 < 0.320 / load.seconds < 0.5


async def test_cancelled_transfers_do_not_stop_the_others(monkeypatch: pytest.MonkeyPatch) -> None:
    load = Load(monkeypatch)
    await bulk_turn()
    for task in load.tasks[:15]:
        task.cancel()
    await load.tasks[15]
    assert load.steps.count(15) == 20


def test_only_the_bulk_threads_get_a_lower_priority() -> None:
    own = os.nice(0)
    with bulk_threads(1, "test") as pool:
        assert pool.submit(os.nice, 0).result() == min(own + 5, 19)
    assert os.nice(0) == own
