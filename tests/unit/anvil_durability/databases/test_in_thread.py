"""A canceled task does not unwind while a thread still uses its connection."""

from __future__ import annotations

import asyncio
import threading

import pytest

from anvil_durability.databases.in_thread import in_thread_to_end


async def test_a_cancellation_waits_for_the_thread() -> None:
    may_end, events = threading.Event(), []

    def transaction() -> None:
        may_end.wait()
        events.append("commit")

    async def caller() -> None:
        try:
            await in_thread_to_end(transaction)
        finally:
            events.append("rollback")

    task = asyncio.create_task(caller())
    for _ in range(3):
        await asyncio.sleep(0)
        task.cancel()
    may_end.set()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert events == ["commit", "rollback"]
