"""Runs the commands that other regions send, and passes their output on. See `control.management.forwarding`."""

from __future__ import annotations

import asyncio
import contextvars
import io
import logging
import threading
from collections.abc import Awaitable, Callable
from typing import Any, Final

from django.core.management import get_commands, load_command_class
from django.core.management.base import CommandError
from django.db import connections

from anvil_http.errors import ClientGone
from control.management.command_table import COMMAND_TABLE

logger = logging.getLogger("anvil_site.region_calls.commands")

MAX_RUNNING: Final = 8
"""The number of commands that a worker runs at a time. Each has a thread, and a connection to each database."""
_PULSE_SECONDS: Final = 0.1
"""The longest time without output. A server notices a closed connection only when it sends something."""

Document = dict[str, Any]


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
    def __init__(self, name: str, emit: Callable[[Document], None]) -> None:
        self._name, self._emit = name, emit

    def write(self, text: str) -> int:
        self._emit({"stream": self._name, "text": text})
        return len(text)


class CommandRunner:
    def __init__(self) -> None:
        self._slots = threading.Semaphore(MAX_RUNNING)

    async def run(self, name: str, options: Document, write: Callable[[Document], Awaitable[None]]) -> None:
        """Run a command. If the caller leaves, its next output or statement in a transaction interrupts it."""
        if name not in COMMAND_TABLE or not COMMAND_TABLE[name].any_region:
            await write({"refusal": f"does not run the command {name!r} for others.", "may_have_run": False})
            return
        if not self._slots.acquire(blocking=False):
            await write({"refusal": "runs too many commands for others. Try again later.", "may_have_run": False})
            return
        loop, has_left = asyncio.get_running_loop(), threading.Event()
        frames: asyncio.Queue[Document] = asyncio.Queue()

        def emit(frame: Document) -> None:
            if has_left.is_set():
                raise BrokenPipeError
            loop.call_soon_threadsafe(frames.put_nowait, frame)

        # A move may take hours, and must not keep the worker from ending.
        work = (self._execute, name, options, emit, has_left)
        threading.Thread(target=contextvars.copy_context().run, args=work, name="command", daemon=True).start()
        try:
            while "stream" in (frame := await _next_frame(frames)):
                await write(frame)
            await write(frame)
        except asyncio.CancelledError, ClientGone:
            has_left.set()
            logger.info("The caller of a command has left", extra={"command": name})
            raise
        finally:
            has_left.set()

    def _execute(
        self, name: str, options: Document, emit: Callable[[Document], None], has_left: threading.Event
    ) -> None:
        try:
            interrupter = _Interrupter(has_left)
            for connection in connections.all():  # They belong to this thread.
                connection.execute_wrappers.append(interrupter)
            emit(_result_of(name, options, emit))
        except BrokenPipeError, _CallerLeft:
            logger.info("A command of another region was interrupted", extra={"command": name})
        finally:
            self._slots.release()


async def _next_frame(frames: asyncio.Queue[Document]) -> Document:
    try:
        return await asyncio.wait_for(frames.get(), _PULSE_SECONDS)
    except TimeoutError:
        return {"stream": "stdout", "text": ""}


def _result_of(name: str, options: Document, emit: Callable[[Document], None]) -> Document:
    try:
        _leave_pools()
        streams = {stream: _Output(stream, emit) for stream in ("stdout", "stderr")}
        load_command_class(get_commands()[name], name).execute(**options, **streams)
    except CommandError as error:
        return {"status": error.returncode, "message": str(error)}
    except BrokenPipeError:
        raise
    except Exception:
        logger.exception("A command of another region failed", extra={"command": name})
        return {"refusal": "failed. The log of its node has the cause.", "may_have_run": True}
    finally:
        connections.close_all()
    return {"status": 0}


def _leave_pools() -> None:
    """Give this thread connections of its own, because the worker's requests need the few pooled ones."""
    for connection in connections.all():
        options = {name: value for name, value in connection.settings_dict["OPTIONS"].items() if name != "pool"}
        connection.settings_dict = connection.settings_dict | {"OPTIONS": options}
