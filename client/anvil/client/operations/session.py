"""The context shared by all operations: the transport, the waiting strategy and the retry policy."""

from __future__ import annotations

import asyncio
import logging
import random
import time
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from typing import Any, Final, Protocol, TypeVar, cast

from google.protobuf.message import Message

from anvil.client.connection.loop_thread import run_in_loop
from anvil.client.connection.methods import Method
from anvil.client.connection.transport import GrpcTransport
from anvil.client.errors import AnvilError, PermissionDenied, TimedOut, Unauthenticated
from anvil.s3.backoff import Backoff

logger = logging.getLogger("anvil.client")

T = TypeVar("T")
Q = TypeVar("Q", bound=Message)
R = TypeVar("R", bound=Message)

_BACKOFF: Final = Backoff(first_seconds=0.1, factor=2.0, max_seconds=5.0)
_WARN_BACKOFF_SECONDS: Final = 1.0
"""The backoff from which retries are logged as warnings, because users may notice the delay."""


class IoStrategy(Protocol):
    """A strategy for waiting on I/O. It is the only difference between the blocking and the asyncio client."""

    async def network(self, work: Coroutine[Any, Any, T]) -> T:
        """Run `work` in the transport's event loop and return its result."""

    async def disk(self, function: Callable[..., T], *arguments: Any) -> T:
        """Call a function that may block and return its result."""


class AsyncIoStrategy:
    async def network(self, work: Coroutine[Any, Any, T]) -> T:
        return await work

    async def disk(self, function: Callable[..., T], *arguments: Any) -> T:
        return await asyncio.to_thread(function, *arguments)


class BlockingIoStrategy:
    """A strategy that blocks the calling thread.

    Operations never suspend, so `run_sync` can run them without a loop.
    """

    async def network(self, work: Coroutine[Any, Any, T]) -> T:
        return run_in_loop(work)

    async def disk(self, function: Callable[..., T], *arguments: Any) -> T:
        return function(*arguments)


def run_sync[T](operation: Coroutine[Any, Any, T]) -> T:
    """Run an operation that uses `BlockingIoStrategy` and return its result.

    It and its callbacks run in this thread.
    """
    try:
        operation.send(None)
    except StopIteration as done:
        return cast(T, done.value)
    operation.close()
    raise RuntimeError("an operation of the blocking client waited for an event loop")


def iterate_sync[T](items: AsyncIterator[T]) -> Iterator[T]:
    """Iterate synchronously over an asynchronous iterator that uses `BlockingIoStrategy`."""

    async def step() -> T:
        return await anext(items)

    async def end() -> None:
        if close := getattr(items, "aclose", None):
            await close()

    try:
        while True:
            try:
                item = run_sync(step())
            except StopAsyncIteration:
                return
            yield item
    finally:
        run_sync(end())


class ClientSession:
    """The transport, waiting strategy and timeout with which operations run.

    `timeout` limits an operation including its retries, or a transfer's time without progress, in seconds. `apart`
    gives each of several large transfers its own connection if the pool's limit allows.
    """

    def __init__(self, transport: GrpcTransport, waits: IoStrategy, timeout: float, *, apart: bool = False) -> None:
        self.transport = transport
        self.waits = waits
        self.timeout = timeout
        self.apart = apart

    async def call(self, method: Method[Q, R], request: Q, *, repeatable: bool = True, work_seconds: float = 0.0) -> R:
        """Make a unary call with retries. `repeatable` means that it is safe to send again after a lost response.

        Each attempt gets at least `work_seconds`, but none begins after the timeout.
        """
        deadline = time.monotonic() + self.timeout
        attempts = RetryState(self, repeatable=repeatable, deadline=deadline)
        last_error: AnvilError | None = None
        while True:
            left = max(0.001, work_seconds, deadline - time.monotonic())
            try:
                return await self.waits.network(self.transport.call(method, request, left))
            except TimedOut as error:
                # An earlier error is more informative than the timeout of the last attempt.
                waited = max(self.timeout, work_seconds)
                timed_out = TimedOut(f"no answer within {waited:g} s", request_id=error.request_id)
                raise last_error or timed_out from None
            except AnvilError as error:
                last_error = error
                await attempts.after(error)

    async def close(self) -> None:
        if self.transport.connected:
            await self.waits.network(self.transport.disconnect())
        self.transport.closed = True


class RetryState:
    """Exponential backoff with jitter, from the first failure until `timeout` has passed without progress."""

    def __init__(self, session: ClientSession, *, repeatable: bool = True, deadline: float | None = None) -> None:
        self._session = session
        self._repeatable = repeatable
        self._deadline = deadline
        self._failures = 0
        self._renewed = False

    def record_progress(self) -> None:
        """Reset the backoff and the deadline after the operation has made progress."""
        self._deadline, self._failures, self._renewed = None, 0, False

    async def after(self, error: AnvilError, *, repeatable: bool = True, endless: bool = False) -> None:
        """Wait until the next attempt is due. Raises `error` if a retry would be useless, unsafe or too late."""
        if isinstance(error, PermissionDenied | Unauthenticated):
            await self._retry_with_new_token(error, repeatable)
            return
        safe = repeatable and (self._repeatable or error.safe_to_repeat)
        if not error.temporary or not safe:
            raise error
        now = time.monotonic()
        if self._deadline is None:
            self._deadline = now + self._session.timeout
        backoff = _BACKOFF.delay_seconds(self._failures + 1)
        pause = backoff * random.uniform(0.5, 1.0)  # noqa: S311 - spreads clients, hides nothing
        if now + pause >= self._deadline and not endless:
            raise error
        self._failures += 1
        level = logging.WARNING if backoff >= _WARN_BACKOFF_SECONDS else logging.DEBUG
        logger.log(level, "Trying again in %.1f s: %s", pause, error)
        await self._session.waits.network(asyncio.sleep(pause))

    async def _retry_with_new_token(self, error: AnvilError, repeatable: bool) -> None:
        """Allow one retry with a new token, or raise `error`.

        The old token may have been revoked or may predate a permission.
        """
        if self._renewed or not await self._session.waits.network(self._session.transport.refused()):
            raise error
        if not repeatable:
            raise error
        self._renewed = True
