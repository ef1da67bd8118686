"""Runs transfers concurrently in the transport's event loop, for both the blocking and the asyncio client."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable, Coroutine
from typing import Any

from anvil.client.operations.session import AsyncIoStrategy, ClientSession


class _TaskSet[T]:
    """A set of running tasks. Only `count` may be accessed from outside the event loop."""

    def __init__(self) -> None:
        self._tasks: set[asyncio.Task[T]] = set()
        self.count = 0

    async def begin(self, work: Coroutine[Any, Any, T]) -> None:
        self._tasks.add(asyncio.create_task(work))
        self.count = len(self._tasks)

    async def next(self) -> T:
        """Wait for any task to finish, and return its result or raise its exception."""
        done, _ = await asyncio.wait(self._tasks, return_when=asyncio.FIRST_COMPLETED)
        task = done.pop()
        self._tasks.discard(task)
        self.count = len(self._tasks)
        return task.result()

    async def cancel(self) -> None:
        tasks, self._tasks = self._tasks, set()
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def run_concurrently[T](
    session: ClientSession, jobs: AsyncGenerator[Callable[[ClientSession], Coroutine[Any, Any, T]]], most: int
) -> AsyncGenerator[T]:
    """Run up to `most` jobs concurrently and yield their results as they finish.

    `jobs` is consumed lazily. The caller must close this generator.
    """
    network, running = session.waits.network, _TaskSet[T]()
    loop_session = ClientSession(session.transport, AsyncIoStrategy(), session.timeout, apart=True)
    try:
        async for job in jobs:
            if running.count == most:
                yield await network(running.next())
            await network(running.begin(job(loop_session)))
        while running.count:
            yield await network(running.next())
    finally:
        await jobs.aclose()
        if running.count:
            await network(running.cancel())
