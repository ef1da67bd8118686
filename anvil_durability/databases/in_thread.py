"""Runs code that uses Django's database connections in a thread, so that an event loop can await it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import TypeVar

from django.db import close_old_connections

Result = TypeVar("Result")


async def in_thread(call: Callable[..., Result], *arguments: object) -> Result:
    def guarded() -> Result:
        close_old_connections()
        try:
            return call(*arguments)
        finally:
            close_old_connections()

    return await asyncio.to_thread(guarded)
