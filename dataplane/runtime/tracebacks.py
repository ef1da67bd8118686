"""Frees the memory that a handled exception holds.

A function that keeps an exception in a variable forms a reference cycle with its traceback. The buffers of all
functions in that traceback then stay in memory until the next garbage collection, which can be hundreds of requests
away.
"""

from __future__ import annotations

import asyncio
from typing import Any


def drop_tracebacks[Error: BaseException](error: Error) -> Error:
    """Remove the tracebacks of an exception and its causes, and return the exception."""
    pending: list[BaseException | None] = [error]
    seen: set[int] = set()
    while pending:
        current = pending.pop()
        if current is not None and id(current) not in seen:
            seen.add(id(current))
            current.__traceback__ = None
            pending += (current.__cause__, current.__context__)
    return error


def cancel_and_forget(task: asyncio.Task[Any]) -> None:
    """Cancel a task whose outcome nobody reads.

    A task keeps its `CancelledError` until that is raised again. The traceback often leads back to the task.
    """
    task.cancel()
    task.add_done_callback(_forget)


def _forget(task: asyncio.Task[Any]) -> None:
    try:
        task.result()
    except (asyncio.CancelledError, Exception) as error:
        drop_tracebacks(error)
