"""Runs code that uses Django's database connections in a thread, so that an event loop can await it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress

from django.db import close_old_connections


async def in_thread[Result](call: Callable[..., Result], *arguments: object) -> Result:
    def guarded() -> Result:
        close_old_connections()
        try:
            return call(*arguments)
        finally:
            close_old_connections()

    return await asyncio.to_thread(guarded)


async def in_thread_to_end[Result](call: Callable[..., Result], *arguments: object) -> Result:
    """Run a call in a thread, and let it end before a cancellation propagates.

    Use this if the call shares a connection with its caller. The caller's rollback would otherwise undo the first half
    of a transaction whose second half the thread goes on to commit.
    """
    # Unlike a task, this future is not canceled directly when the event loop shuts down.
    running = asyncio.get_running_loop().run_in_executor(None, call, *arguments)
    try:
        return await asyncio.shield(running)
    except asyncio.CancelledError:
        while not running.done():
            with suppress(asyncio.CancelledError):
                await asyncio.wait([running])
        running.exception()  # The cancellation takes precedence.
        raise
