"""Polls for a condition with a timeout. Tests use this instead of sleeping."""

from __future__ import annotations

import asyncio
import inspect
import time
from collections.abc import Awaitable, Callable
from typing import Any

PAUSE_SECONDS = 0.01
PATIENCE_SECONDS = 120.0
"""What must come comes sooner; a busy machine takes its time. A shorter wait would prove nothing more."""


def wait_until(
    condition: Callable[[], Any], what: str, seconds: float = PATIENCE_SECONDS, pause_seconds: float = PAUSE_SECONDS
) -> Any:
    """Asks until the answer is true; returns it."""
    deadline = time.monotonic() + seconds
    while not (answer := condition()):
        assert time.monotonic() < deadline, f"not in {seconds:g} s: {what}"
        time.sleep(pause_seconds)
    return answer


async def until(
    condition: Callable[[], Any | Awaitable[Any]], what: str = "the condition", seconds: float = PATIENCE_SECONDS
) -> Any:
    """The same on an event loop. `condition` may be a coroutine function."""
    deadline = time.monotonic() + seconds
    while True:
        answer = condition()
        if inspect.isawaitable(answer):
            answer = await answer
        if answer:
            return answer
        assert time.monotonic() < deadline, f"not in {seconds:g} s: {what}"
        await asyncio.sleep(PAUSE_SECONDS / 10)
