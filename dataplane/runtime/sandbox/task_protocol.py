"""Implements both sides of the protocol for `ForkServer` tasks that receive bytes and return bytes."""

from __future__ import annotations

import asyncio
import json
import os
import socket
from collections.abc import AsyncIterator, Callable, Mapping
from dataclasses import asdict, dataclass
from typing import Any, Final, NoReturn

from dataplane.runtime.sandbox.fork_loop import set_resource_limits
from dataplane.runtime.sandbox.fork_server import ForkServer

WALL_SECONDS: Final = 300
"""The wall-clock limit of a task, in case a library hangs. It is generous because the machine may be busy."""


@dataclass(frozen=True, slots=True)
class TaskLimits:
    """The memory and CPU limits of one task."""

    memory_bytes: int = 1 << 30
    cpu_seconds: int = 20

    def __str__(self) -> str:
        return f"{self.memory_bytes >> 20:,} MiB of memory or {self.cpu_seconds} s of CPU time"


async def run_task(
    nursery: ForkServer,
    task: Mapping[str, Any],
    size: int,
    pieces: AsyncIterator[bytes | memoryview],
    *,
    limits: TaskLimits,
    most: int,
) -> bytes:
    """Run a task in a forked process, and return its response.

    The response is empty if the process exceeded its limits, crashed or sent more than `most` bytes. `pieces` must
    yield `size` bytes of input, and its exceptions propagate.
    """
    reader, writer = await nursery.connect()
    try:
        async with asyncio.timeout(WALL_SECONDS):
            writer.write(json.dumps({"size": size, **task, **asdict(limits)}).encode() + b"\n")
            async for piece in pieces:
                writer.write(piece)
                await writer.drain()
            return await _read_response(reader, most)
    except ConnectionError, TimeoutError:
        return b""
    finally:
        writer.transport.abort()


async def _read_response(reader: asyncio.StreamReader, most: int) -> bytes:
    response = bytearray()
    while piece := await reader.read(1 << 16):
        response += piece
        if len(response) > most:
            return b""
    return bytes(response)


def serve(connection: socket.socket, answer: Callable[[dict[str, Any], bytes], bytes]) -> NoReturn:
    """Serve one task within its limits in the forked process, then exit."""
    try:
        with connection, connection.makefile("rwb") as file:
            task = json.loads(file.readline())
            set_resource_limits(memory_bytes=task["memory_bytes"], cpu_seconds=task["cpu_seconds"])
            file.write(answer(task, file.read(task["size"])))
    finally:
        os._exit(0)  # Do not wait for library threads.
