"""Runs synchronous ORM code in small thread pools with bounded queues and connection recovery."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial
from typing import TypeVar

from django.db import InterfaceError, OperationalError, close_old_connections, connections

from control.global_copy.link import LINK
from control.global_copy.source import CutOff
from dataplane.errors import MetadataUnavailable, Overloaded, Refused
from dataplane.metadata.database.timeout_connection import DatabaseTimeout, is_connection_lost
from dataplane.runtime.system_limits.thread_pool import ThreadPool
from dataplane.telemetry.current_client import current_client, serving_client

R = TypeVar("R")

WAITING_LIMIT = 512
"""The default maximum number of unfinished calls per pool. Further calls raise `Overloaded`."""


class OrmThreadPool:
    """A bounded thread pool for ORM code that releases database connections after each call."""

    def __init__(self, name: str, threads: int, *, repeatable: bool, waiting_limit: int | None = None) -> None:
        """Create the pool.

        Set `repeatable` if its calls are read-only, so that they are retried once after a lost connection.
        """
        self._name = name
        self._repeatable = repeatable
        self._executor = ThreadPool(threads, thread_name_prefix=name)
        self._waiting_limit = waiting_limit
        self._unfinished = 0

    def submit(self, function: Callable[..., R], *arguments: object) -> asyncio.Future[R]:
        """Run a function in the pool and return its future. Raises `Overloaded` immediately if the queue is full."""
        if self._unfinished >= (self._waiting_limit or WAITING_LIMIT):
            raise Overloaded(f"The queue {self._name!r}")
        function = serving_client(current_client.get())(function)  # Audit entries need the caller's address.
        call = partial(_in_orm_thread, function, arguments, repeatable=self._repeatable)
        future = asyncio.get_running_loop().run_in_executor(self._executor, call)
        self._unfinished += 1
        future.add_done_callback(self._finished)
        return future

    def close(self) -> None:
        self._executor.shutdown(wait=True, cancel_futures=True)

    def _finished(self, _: asyncio.Future[R]) -> None:
        self._unfinished -= 1


def _in_orm_thread[R](function: Callable[..., R], arguments: tuple[object, ...], *, repeatable: bool) -> R:
    close_old_connections()
    try:
        try:
            return _call_and_secure(function, arguments)
        except (OperationalError, InterfaceError) as error:
            if not is_connection_lost(error.__cause__):
                raise
            replace_connections()
            if not repeatable or isinstance(error.__cause__, DatabaseTimeout):
                raise
        close_old_connections()
        return _call_and_secure(function, arguments)
    except CutOff as error:
        raise error.refusal from None
    except (OperationalError, InterfaceError) as error:
        raise MetadataUnavailable(str(error).strip()) from error
    finally:
        close_old_connections()


def _call_and_secure[R](function: Callable[..., R], arguments: tuple[object, ...]) -> R:
    try:
        result = function(*arguments)
    except Refused:
        LINK.secure_reads()
        raise
    LINK.secure_reads()
    return result


def replace_connections() -> None:
    """Replace all pooled database connections.

    When one has died, the others usually have too, and would otherwise fail one caller at a time.
    """
    for connection in connections.all():
        pool = getattr(connection, "pool", None)
        if pool is not None:
            pool.drain()
