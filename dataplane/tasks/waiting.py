"""asyncio helpers for waiting in loops that have a stop event, and for cancelling their tasks."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterable
from typing import Any


async def pause(stop: asyncio.Event, seconds: float) -> None:
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await stop.wait()


async def wait_for_first(
    stop: asyncio.Event,
    running: Iterable[asyncio.Task[None]],
    timeout_seconds: float | None,
    wake: asyncio.Event | None = None,
) -> None:
    """Wait until `stop` or `wake` is set, one of `running` finishes, or the timeout expires."""
    events = [asyncio.ensure_future(event.wait()) for event in (stop, wake) if event is not None]
    try:
        await asyncio.wait({*events, *running}, timeout=timeout_seconds, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for waiting in events:
            waiting.cancel()


async def cancel_and_wait(*tasks: asyncio.Future[Any]) -> None:
    """Cancel the tasks and wait until they have finished, so that they can write nothing afterwards."""
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
