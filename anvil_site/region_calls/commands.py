"""Runs the commands that other regions send, and passes their output on. See `control.management.forwarding`."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import aclosing
from functools import partial
from typing import Final

from django.core.management import get_commands, load_command_class
from django.core.management.base import CommandError

from anvil_http.errors import ClientGone
from anvil_site.region_calls.command_threads import CommandThreads, Document, Emit, TooManyCommands, output_streams
from control.management.command_table import COMMAND_TABLE

logger = logging.getLogger("anvil_site.region_calls.commands")

MAX_RUNNING: Final = 8
"""The number of commands that a worker runs at a time."""
_PULSE_SECONDS: Final = 0.1
"""The longest time without output. A server notices a closed connection only when it sends something."""


class CommandRunner:
    def __init__(self) -> None:
        self._threads = CommandThreads(MAX_RUNNING)

    async def run(self, name: str, options: Document, write: Callable[[Document], Awaitable[None]]) -> None:
        """Run a command. If the caller leaves, its next output or statement in a transaction interrupts it."""
        if name not in COMMAND_TABLE or not COMMAND_TABLE[name].any_region:
            await write({"refusal": f"does not run the command {name!r} for others.", "may_have_run": False})
            return
        work = partial(_result_of, name, options)
        report = partial(logger.info, "A command of another region was interrupted", extra={"command": name})
        try:
            async with aclosing(
                self._threads.frames(work, pulse_seconds=_PULSE_SECONDS, on_interrupt=report)
            ) as frames:
                async for frame in frames:
                    await write(frame)
        except TooManyCommands:
            await write({"refusal": "runs too many commands for others. Try again later.", "may_have_run": False})
        except asyncio.CancelledError, ClientGone:
            logger.info("The caller of a command has left", extra={"command": name})
            raise


def _result_of(name: str, options: Document, emit: Emit) -> Document:
    try:
        load_command_class(get_commands()[name], name).execute(**options, **output_streams(emit))
    except CommandError as error:
        return {"status": error.returncode, "message": str(error)}
    except BrokenPipeError:
        raise
    except Exception:
        logger.exception("A command of another region failed", extra={"command": name})
        return {"refusal": "failed. The log of its node has the cause.", "may_have_run": True}
    return {"status": 0}
