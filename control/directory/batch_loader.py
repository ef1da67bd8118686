"""Combines concurrent cache misses into few statements, so that empty caches cannot overwhelm the database."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from itertools import islice
from typing import Final

from dataplane.errors import MetadataUnavailable, Overloaded

BATCH_SIZE: Final = 64
CONCURRENT_BATCHES: Final = 2
MAX_WAITING_KEYS: Final = 4096
"""This exceeds the number of requests that a worker admits by default, all of which can miss after a failover."""


class BatchLoader[V]:
    """Loads keys in batches. A key joins only a batch that has not been sent, so its result is current.

    `load` omits keys that do not exist, and returns an exception in place of a value that it cannot build.
    """

    def __init__(self, what: str, load: Callable[[list[str]], Awaitable[Mapping[str, V | Exception]]]) -> None:
        self._what = what
        self._load = load
        self._waiting: dict[str, asyncio.Future[V | None]] = {}
        self._tasks: set[asyncio.Task[None] | None] = set()

    def start(self, key: str) -> asyncio.Future[V | None]:
        """Return the future of a key's value. It may be shared, so do not cancel it. Raises `Overloaded`."""
        if key not in self._waiting:
            if len(self._waiting) >= MAX_WAITING_KEYS:
                raise Overloaded(f"The lookup of {self._what}")
            self._waiting[key] = asyncio.get_running_loop().create_future()
            if len(self._tasks) < CONCURRENT_BATCHES:
                self._tasks.add(asyncio.create_task(self._drain()))
        return self._waiting[key]

    async def _drain(self) -> None:
        try:
            while self._waiting:
                await self._send(self._take(BATCH_SIZE))
        finally:
            self._tasks.discard(asyncio.current_task())

    async def _send(self, batch: list[tuple[str, asyncio.Future[V | None]]]) -> None:
        try:
            results = await self._load([key for key, _ in batch])
        except asyncio.CancelledError:
            for _, future in batch + self._take(MAX_WAITING_KEYS):
                future.cancel()
            raise
        except Exception as error:
            if isinstance(error, MetadataUnavailable):
                batch += self._take(MAX_WAITING_KEYS)  # Each later batch would add a timeout of its own to the wait.
            results = {key: error for key, _ in batch}
        for key, future in batch:
            if isinstance(result := results.get(key), Exception):
                future.set_exception(result)
            else:
                future.set_result(result)

    def _take(self, count: int) -> list[tuple[str, asyncio.Future[V | None]]]:
        return [(key, self._waiting.pop(key)) for key in list(islice(self._waiting, count))]
