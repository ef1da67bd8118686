"""Runs commands in threads of a worker, for other regions and for the `anvil` command on the node's own machine."""

from __future__ import annotations

import asyncio
import contextvars
import io
import threading
from collections.abc import AsyncGenerator, Callable
from typing import Any

from django.db import connections

Document = dict[str, Any]
Emit = Callable[[Document], None]
"""Passes on a frame with the key `stream`. Raises `BrokenPipeError` if the caller has left."""


class TooManyCommands(Exception):
    pass


class _CallerLeft(BaseException):
    """Ends a command as `KeyboardInterrupt` would, so that no handler takes it for the failure of one step."""


class _Interrupter:
    """A wrapper of database statements that rolls back the transaction of a command whose caller has left."""

    def __init__(self, has_left: threading.Event) -> None:
        self._has_left = has_left
        self._has_raised = False

    def __call__(self, execute: Callable[..., Any], sql: str, params: Any, many: bool, context: Document) -> Any:
        result = execute(sql, params, many, context)  # First, because it may wait for a lock.
        if self._has_left.is_set() and context["connection"].in_atomic_block and not self._has_raised:
            self._has_raised = True  # The command may need the database to clean up.
            raise _CallerLeft
        return result


class _Output(io.TextIOBase):
    def __init__(self, name: str, emit: Emit) -> None:
        self._name, self._emit = name, emit

    def write(self, text: str) -> int:
        self._emit({"stream": self._name, "text": text})
        return len(text)


def output_streams(emit: Emit) -> dict[str, io.TextIOBase]:
    """Return the options `stdout` and `stderr` of a command, which turn each write into a frame."""
    return {name: _Output(name, emit) for name in ("stdout", "stderr")}


class CommandThreads:
    """Runs at most `limit` commands at a time. Each has a thread, and a connection to each database."""

    def __init__(self, limit: int) -> None:
        self._slots = threading.Semaphore(limit)

    async def frames(
        self,
        work: Callable[[Emit], Document],
        *,
        pulse_seconds: float | None = None,
        on_interrupt: Callable[[], None] = lambda: None,
    ) -> AsyncGenerator[Document]:
        """Yield the frames that `work` emits, and then its result. Raises `TooManyCommands`.

        An empty frame interrupts a silence of `pulse_seconds`. Once the generator is closed, the command's next frame
        or statement in a transaction interrupts it.
        """
        if not self._slots.acquire(blocking=False):
            raise TooManyCommands
        loop, has_left = asyncio.get_running_loop(), threading.Event()
        frames: asyncio.Queue[Document] = asyncio.Queue()

        def emit(frame: Document) -> None:
            if has_left.is_set():
                raise BrokenPipeError
            loop.call_soon_threadsafe(frames.put_nowait, frame)

        # A move may take hours, and must not keep the worker from ending.
        arguments = (self._execute, work, emit, has_left, on_interrupt)
        try:
            threading.Thread(target=contextvars.copy_context().run, args=arguments, name="command", daemon=True).start()
        except RuntimeError as error:  # The system allows no more threads.
            self._slots.release()
            raise TooManyCommands from error
        try:
            while "stream" in (frame := await _next_frame(frames, pulse_seconds)):
                yield frame
            yield frame
        finally:
            has_left.set()

    def _execute(
        self, work: Callable[[Emit], Document], emit: Emit, has_left: threading.Event, on_interrupt: Callable[[], None]
    ) -> None:
        try:
            try:
                interrupter = _Interrupter(has_left)
                for connection in connections.all():  # They belong to this thread.
                    connection.execute_wrappers.append(interrupter)
                _leave_pools()
                result = work(emit)
            finally:
                connections.close_all()
                self._slots.release()
            emit(result)
        except BrokenPipeError, _CallerLeft:
            on_interrupt()


async def _next_frame(frames: asyncio.Queue[Document], pulse_seconds: float | None) -> Document:
    try:
        return await asyncio.wait_for(frames.get(), pulse_seconds)
    except TimeoutError:
        return {"stream": "stdout", "text": ""}


def _leave_pools() -> None:
    """Give this thread connections of its own, because the worker's requests need the few pooled ones."""
    for connection in connections.all():
        options = {name: value for name, value in connection.settings_dict["OPTIONS"].items() if name != "pool"}
        connection.settings_dict = connection.settings_dict | {"OPTIONS": options}
