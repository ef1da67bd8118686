"""Executes commands that only read in a node's first worker. See `command_socket.py` for the protocol.

The node answers only if the command would have printed the same by itself. It declines in every other case, such as an
error, an outage or a large result, so that each of those is handled in one place.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import os
import socket
import time
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path
from typing import Any, Final, NoReturn

from django.core.management import get_commands, load_command_class
from django.db import Error, connections

from anvil_durability.node_state.primary_store import find_layout
from anvil_site.configuration.options import Options
from anvil_site.node.command_options import shares_node_options
from anvil_site.node.command_socket import SILENCE_SECONDS, SOCKET_NAME, describe_build, identify_files, is_own_account
from anvil_site.node.processes.environment import apply_prefixed_variables, libpq_variables
from anvil_site.node.processes.running_node import RunningNode
from anvil_site.region_calls.command_threads import CommandThreads, Document, Emit, TooManyCommands, output_streams
from control.global_copy.link import LINK
from control.management.command_table import COMMAND_TABLE
from control.management.output import IN_NODE
from dataplane.shards.store.pinned_directory import with_plain_paths

logger = logging.getLogger("anvil_site.node.command_server")

MAX_RUNNING: Final = 2
"""The number of commands at a time. Their connections count among those that the node reserves for commands."""
MAX_ROWS: Final = 5_000
"""The rows that a command may read. Formatting more would hold up the worker's requests."""
_MAX_OUTPUT_CHARACTERS: Final = 2 << 20
_MAX_REQUEST_BYTES: Final = 1 << 20
_MAX_SECONDS: Final = 2.0
_PROGRESS_SECONDS: Final = SILENCE_SECONDS / 10
_DJANGO_FLAGS: Final = ("settings", "pythonpath", "traceback", "force_color")


class _Declined(BaseException):
    """Ends a command that must run by itself. No handler may take this for the failure of one step."""


class _Execution:
    """Collects the output of one command, and watches its database statements."""

    def __init__(self, emit: Emit) -> None:
        self.output: list[tuple[str, str]] = []
        self._emit = emit
        self._rows = self._characters = 0
        self._reported_at = time.monotonic()

    def write(self, frame: Document) -> None:
        text = frame["text"]
        self._characters += len(text)
        if self._characters > _MAX_OUTPUT_CHARACTERS or with_plain_paths(text) != text:
            raise _Declined("The output is large, or names a store as only the node can.")
        self.output.append((frame["stream"], text))

    def watch(self, execute: Callable[..., Any], sql: str, params: Any, many: bool, context: Document) -> Any:
        try:
            self._report_progress()
            result = execute(sql, params, many, context)
            self._report_progress()
        except (Error, BrokenPipeError) as error:
            raise _Declined from error
        self._rows += max(context["cursor"].rowcount, 0)
        if self._rows > MAX_ROWS:
            raise _Declined("The result is large.")
        return result

    def _report_progress(self) -> None:
        if (now := time.monotonic()) - self._reported_at >= _PROGRESS_SECONDS:
            self._reported_at = now
            self._emit({"stream": "progress"})


class CommandServer:
    def __init__(self, options: Options, node: RunningNode) -> None:
        self._options, self._node = options, node
        self._threads = CommandThreads(MAX_RUNNING)
        self._build = ""

    @contextlib.asynccontextmanager
    async def listening(self) -> AsyncIterator[None]:
        with contextlib.ExitStack() as stack:
            try:
                self._build = describe_build()
                listener = stack.enter_context(_bound_socket(Path(self._node.socket_dir, SOCKET_NAME)))
                server = await asyncio.start_unix_server(self._serve, sock=listener.dup(), limit=_MAX_REQUEST_BYTES)
                stack.callback(server.close)
            except OSError as error:  # The drive may be full.
                logger.info("Commands run by themselves, which takes longer", extra={"reason": str(error)})
            yield

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            with contextlib.suppress(OSError, ValueError, TooManyCommands):  # A timeout is an OSError.
                async with asyncio.timeout(_MAX_SECONDS):
                    if is_own_account(writer.get_extra_info("socket")):
                        await self._answer(json.loads(await reader.readline()), writer)
                        writer.close()
                        await writer.wait_closed()
        finally:
            writer.transport.abort()

    async def _answer(self, request: Document, writer: asyncio.StreamWriter) -> None:
        async with contextlib.aclosing(self._threads.frames(lambda emit: self._result_of(request, emit))) as frames:
            async for frame in frames:
                if writer.is_closing():
                    return
                writer.write(frame.get("answer", b"\n"))
                await writer.drain()

    def _result_of(self, request: Document, emit: Emit) -> Document:
        """Return the frame with the encoded answer, or an empty one to decline."""
        execution, switches = _Execution(emit), LINK.switches
        for connection in connections.all():
            connection.execute_wrappers.append(execution.watch)
        try:
            self._admit(request)
            status = _execute(request["arguments"], execution)
        except (Exception, _Declined) as error:
            logger.debug("A command is left to run by itself", extra={"reason": repr(error)})
            return {}
        if LINK.switches != switches:
            return {}
        return {"answer": json.dumps({"status": status, "output": execution.output}).encode()}

    def _admit(self, request: Document) -> None:
        if request["build"] != self._build:
            raise _Declined("The command is of another build.")
        if not COMMAND_TABLE[request["arguments"][0]].runs_in_node or LINK.is_cut_off:
            raise _Declined("The node does not run this command, or is cut off.")
        if request["files"] != identify_files(variables := request["variables"]):
            raise _Declined("The command sees other files.")
        apply_prefixed_variables(variables)
        if libpq_variables(variables) != libpq_variables(os.environ):
            raise _Declined("The same URL may lead the command to another database.")
        layout = find_layout(self._options.storage_paths)
        if not shares_node_options(request["arguments"][0], variables, self._options, self._node, layout):
            raise _Declined("The command has other options.")


@contextlib.contextmanager
def _bound_socket(path: Path) -> Iterator[socket.socket]:
    with socket.socket(socket.AF_UNIX) as listener:
        path.unlink(missing_ok=True)  # An earlier worker may have left it.
        listener.bind(str(path))
        try:
            path.chmod(0o600)
            yield listener
        finally:
            with contextlib.suppress(OSError):  # The drive may have failed.
                path.unlink()


def _execute(arguments: list[str], execution: _Execution) -> int:
    """Run the command and return its exit status. An error, including one of usage, raises `CommandError`."""
    name, *words = arguments
    command: Any = load_command_class(get_commands()[name], name)
    command._called_from_command_line = False
    parser = command.create_parser("anvil", name)
    parser._print_message = _decline_to_print
    options = vars(parser.parse_args(words))
    if any(options[flag] for flag in _DJANGO_FLAGS):
        raise _Declined("A flag concerns the whole process.")
    if (options.get("limit") or 0) > MAX_ROWS:
        raise _Declined("The result may be large, and is in memory before its rows can be counted.")
    try:
        command.execute(**options, **{IN_NODE: True}, **output_streams(execution.write))
    except SystemExit as ending:
        if not isinstance(ending.code, int):
            raise _Declined from ending
        return ending.code
    return 0


def _decline_to_print(*_: object) -> NoReturn:
    raise _Declined("Help depends on the terminal.")
