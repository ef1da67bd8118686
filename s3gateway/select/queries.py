"""Starts a worker's S3 Select queries in separate processes and supplies them with object data."""

from __future__ import annotations

import asyncio
import pickle
from collections.abc import AsyncGenerator, Callable, Hashable
from contextlib import aclosing
from dataclasses import dataclass
from importlib.util import find_spec
from typing import Final, NamedTuple

from dataplane.runtime.fairness.requester import current_requester
from dataplane.runtime.sandbox.fork_server import ForkServer
from dataplane.runtime.tenant_slots import TenantSlots
from s3gateway.select.channel import FRAME, LENGTH, PAIR, FrameKind, QueryTask
from s3gateway.select.selection import SelectRequest

RangeReader = Callable[[int, int], AsyncGenerator[bytes | memoryview]]
"""A function that yields the object's decrypted bytes in [start, stop)."""

_REQUIRED_PACKAGES: Final = ("duckdb", "sqlglot", "fsspec")


def installed() -> bool:
    """Return whether the packages of the `select` extra are installed."""
    return all(find_spec(name) is not None for name in _REQUIRED_PACKAGES)


class QueryProcessError(Exception):
    """A query process exited without a result, because it exceeded a kernel resource limit or DuckDB crashed."""


@dataclass(frozen=True, slots=True)
class QueryLimits:
    """The limits on one worker's queries."""

    parallel: int = 2
    """The number of one tenant's queries at a time. One more can run for another tenant."""
    waiting: int = 64
    wait_seconds: float = 10.0
    memory_bytes: int = 512 << 20
    """The DuckDB memory limit for each query."""
    cpu_seconds: int = 600
    """The CPU time limit for each query."""
    idle_seconds: float = 10.0
    """The time for which a process waits for its caller's next query."""


class _IdleProcess(NamedTuple):
    caller: Hashable
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter
    expiry: asyncio.TimerHandle


class QueryRunner:
    """Runs the queries of one worker. No process is started until the first query."""

    def __init__(self, limits: QueryLimits | None = None) -> None:
        self._limits = limits = limits or QueryLimits()
        self._slots = TenantSlots(
            "queries", limits.parallel, max_waiting=limits.waiting, wait_seconds=limits.wait_seconds
        )
        self._fork_server = ForkServer("s3gateway.select.fork_server")
        self._idle: list[_IdleProcess] = []

    async def close(self) -> None:
        """Stop the fork server. Running queries exit when their requests end."""
        while self._idle:
            self._dismiss(self._idle[0])
        await self._fork_server.close()

    async def run(
        self, selection: SelectRequest, size: int, read: RangeReader, *, caller: Hashable = None
    ) -> AsyncGenerator[tuple[FrameKind, bytes]]:
        """Run a query and yield its frames: RECORDS and COUNTED, followed by DONE or REFUSED.

        A new process takes ten times as long as a small query, so the next query of the same `caller` may reuse this
        one's. It then holds nothing that the caller has not had. None stands for an unknown caller.

        Raises `Overloaded`, `QueryProcessError` or any error from `read`. Close the generator if it is not consumed to
        the end.
        """
        async with self._slots.hold(current_requester.get().flow[0]):
            reader, writer = self._take_idle(caller) or await self._fork_server.connect()
            is_reusable = is_kept = False
            try:
                task = pickle.dumps(QueryTask(selection, size, self._limits.memory_bytes, self._limits.cpu_seconds))
                writer.write(LENGTH.pack(len(task)) + task)
                while True:
                    kind, payload = await _frame(reader)
                    if kind is FrameKind.WANTED:
                        await _send(writer, read, *PAIR.unpack(payload))
                        continue
                    if kind is FrameKind.REUSABLE:
                        is_reusable = caller is not None
                        continue
                    if is_kept := is_reusable and kind is FrameKind.DONE:  # The client may not wait for our return.
                        self._keep(caller, reader, writer)
                    yield kind, payload
                    if kind in (FrameKind.DONE, FrameKind.REFUSED):
                        return
            finally:
                if not is_kept:
                    writer.transport.abort()  # Discard any unsent data.

    def _keep(self, caller: Hashable, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        expiry = asyncio.get_running_loop().call_later(self._limits.idle_seconds, lambda: self._dismiss(process))
        process: _IdleProcess = _IdleProcess(caller, reader, writer, expiry)
        self._idle.append(process)
        if len(self._idle) > self._limits.parallel:
            self._dismiss(self._idle[0])

    def _take_idle(self, caller: Hashable) -> tuple[asyncio.StreamReader, asyncio.StreamWriter] | None:
        for process in reversed(self._idle):
            if process.caller == caller and not process.reader.at_eof():
                self._idle.remove(process)
                process.expiry.cancel()
                return process.reader, process.writer
        return None

    def _dismiss(self, process: _IdleProcess) -> None:
        self._idle.remove(process)
        process.expiry.cancel()
        process.writer.transport.abort()


async def _frame(reader: asyncio.StreamReader) -> tuple[FrameKind, bytes]:
    try:
        kind, length = FRAME.unpack(await reader.readexactly(FRAME.size))
        return FrameKind(kind), await reader.readexactly(length)
    except (asyncio.IncompleteReadError, ConnectionError) as error:
        raise QueryProcessError("a query ended before its answer did") from error


async def _send(writer: asyncio.StreamWriter, read: RangeReader, start: int, stop: int) -> None:
    async with aclosing(read(start, stop)) as pieces:
        async for piece in pieces:
            writer.write(piece)
            try:
                await writer.drain()
            except ConnectionError as error:
                raise QueryProcessError("a query ended while it was reading") from error
