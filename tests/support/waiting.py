"""Polls for a condition with a timeout. Tests use this instead of sleeping."""

from __future__ import annotations

import asyncio
import inspect
import time
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime, timedelta
from typing import Any

PAUSE_SECONDS = 0.01
MAX_PAUSE_SECONDS = 0.25
PATIENCE_SECONDS = 120.0
"""The default deadline, which allows for a busy machine. A shorter one would prove nothing more."""


def wait_until(
    condition: Callable[[], Any], what: str, seconds: float = PATIENCE_SECONDS, pause_seconds: float = PAUSE_SECONDS
) -> Any:
    """Poll until the condition returns a true value, and return that value.

    An expensive condition, such as a query on a new connection, would take a core from the processes that the test is
    waiting for. The pause therefore grows with its cost, up to a tenth of the time that has already passed and
    at most `MAX_PAUSE_SECONDS`.
    """
    began = asked = time.monotonic()
    while not (answer := condition()):
        now = time.monotonic()
        assert now < began + seconds, f"not in {seconds:g} s: {what}"
        time.sleep(max(pause_seconds, min(9 * (now - asked), (now - began) / 10, MAX_PAUSE_SECONDS)))
        asked = time.monotonic()
    return answer


async def until(
    condition: Callable[[], Any | Awaitable[Any]], what: str = "the condition", seconds: float = PATIENCE_SECONDS
) -> Any:
    """Poll on an event loop. `condition` may be a coroutine function."""
    deadline = time.monotonic() + seconds
    while True:
        answer = condition()
        if inspect.isawaitable(answer):
            answer = await answer
        if answer:
            return answer
        assert time.monotonic() < deadline, f"not in {seconds:g} s: {what}"
        await asyncio.sleep(PAUSE_SECONDS / 10)


def next_second() -> tuple[datetime, datetime]:
    """Wait for the next second, the precision of S3 timestamps. Return the second that ended and the new one."""
    ended = datetime.now(UTC).replace(microsecond=0)
    started = ended + timedelta(seconds=1)
    wait_until(lambda: datetime.now(UTC) > started, "the next second begins")
    return ended, started
