"""Reproduces races between two ORM operations by committing one of them at each point of the other."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

import psycopg
from django.db import connection, connections

from tests.support.waiting import wait_until

_BLOCKS_ANOTHER_SESSION = "SELECT FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY(pg_blocking_pids(pid))"


def interleavings[R](
    action: Callable[[], R], change: Callable[[], object], *, prepare: Callable[[], object]
) -> Iterator[R]:
    """Run `change` before each query of `action` in turn, and finally after it. Yield each result of `action`.

    `prepare` sets up each run. `change` has its own thread and connection, and `action` continues when it has finished
    or waits for one of the action's locks. Both have finished when a result is yielded, and their errors propagate.
    """
    with ThreadPoolExecutor(1) as thread:
        try:
            for position in itertools.count():
                prepare()
                interruption = _Interruption(position, lambda: thread.submit(change))
                with connection.execute_wrapper(interruption):
                    result = action()
                (interruption.change or thread.submit(change)).result()
                yield result
                if interruption.change is None:
                    assert position > 0, "the action must query the global database in the calling thread"
                    return
        finally:
            thread.submit(connections.close_all)


class _Interruption:
    """A query wrapper that starts the change before the query at `position`."""

    def __init__(self, position: int, start: Callable[[], Future[object]]) -> None:
        self.change: Future[object] | None = None
        self._remaining = position
        self._start = start

    def __call__(self, execute: Callable[..., object], sql: str, *arguments: object) -> object:
        if not sql.startswith("SET TRANSACTION"):  # The check for locks must not precede this statement.
            if self._remaining == 0:
                change = self.change = self._start()
                wait_until(
                    lambda: change.done() or blocks_another_session(connection.connection),
                    "the change finishes or waits",
                )
            self._remaining -= 1
        return execute(sql, *arguments)


def blocks_another_session(session: psycopg.Connection[Any]) -> bool:
    return bool(session.execute(_BLOCKS_ANOTHER_SESSION).fetchall())
