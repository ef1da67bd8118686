"""Spreads the agent's connections over child processes, so that forwarding can use several cores."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import json
import logging
import socket
import subprocess
import sys
import time
from collections import deque
from collections.abc import Callable

from anvil.s3.backoff import Backoff
from anvil_durability.child_process import python_environment
from anvil_durability.cluster.database.routing import forwarder
from anvil_durability.cluster.database.routing.sessions import Entrance, Routes

logger = logging.getLogger("anvil_durability.cluster.database.routing.forwarders")

_BACKOFF = Backoff(first_seconds=0.5, factor=2.0, max_seconds=60.0)
_HEALTHY_AFTER_SECONDS = 30.0
_RESEND_SECONDS = 0.05


class Forwarders:
    """Only the thread of the router may call the methods."""

    def __init__(self, count: int, settings: forwarder.ForwarderSettings) -> None:
        self._count = count
        self._settings = settings
        self._routes = Routes()
        self._ready: deque[socket.socket] = deque()
        """The channels of the running forwarders."""
        self._tasks: list[asyncio.Task[None]] = []

    @property
    def are_ready(self) -> bool:
        return len(self._ready) == self._count

    def start(self, routes: Routes, on_failure: Callable[[], None]) -> None:
        """Keep the processes running. `on_failure` is called when one of them cannot reach the primary."""
        self._routes = routes
        self._tasks = [asyncio.create_task(self._keep_running(on_failure)) for _ in range(self._count)]

    def reroute(self, routes: Routes) -> None:
        self._routes = routes
        for channel in self._ready:
            self._send_routes(channel)

    def hand_over(self, entrance: Entrance, connection: socket.socket) -> bool:
        """Give the connection to the next forwarder in turn, and return whether there was one."""
        for _ in range(len(self._ready)):
            self._ready.rotate()
            with contextlib.suppress(OSError):
                socket.send_fds(self._ready[0], [_encode(entrance)], [connection.fileno()])
                return True
        return False

    def _send_routes(self, channel: socket.socket) -> None:
        try:
            channel.send(_encode(self._routes))
        except OSError:
            if channel in self._ready:
                asyncio.get_running_loop().call_later(_RESEND_SECONDS, self._send_routes, channel)

    async def _keep_running(self, on_failure: Callable[[], None]) -> None:
        delay_seconds = 0.0
        while True:
            started_at = time.monotonic()
            try:
                await self._run(on_failure)
            except OSError as error:
                logger.error("A database forwarder failed", extra={"reason": str(error)})
            if time.monotonic() - started_at >= _HEALTHY_AFTER_SECONDS:
                delay_seconds = 0.0
            await asyncio.sleep(delay_seconds := _BACKOFF.next_seconds(delay_seconds))

    async def _run(self, on_failure: Callable[[], None]) -> None:
        """Run one process, and raise OSError when it exits."""
        channel, child_end = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with channel, child_end, self._spawn(child_end) as process:
            try:
                child_end.close()
                channel.setblocking(False)
                while message := await asyncio.get_running_loop().sock_recv(channel, 1):
                    if message == forwarder.READY:
                        self._ready.append(channel)
                        self._send_routes(channel)
                    else:
                        on_failure()
                raise ChildProcessError(f"process {process.pid} exited")
            finally:
                if channel in self._ready:
                    self._ready.remove(channel)
                process.kill()

    def _spawn(self, channel: socket.socket) -> subprocess.Popen[bytes]:
        return subprocess.Popen(  # noqa: S603 - our own module
            [sys.executable, "-P", "-m", forwarder.__name__, forwarder.PROTOCOL, _encode(self._settings)],
            stdin=channel.fileno(),
            env=python_environment(),
            pass_fds=[self._settings.gate_descriptor],
        )


def _encode(message: tuple[object, ...]) -> bytes:
    return json.dumps(message, default=dataclasses.asdict).encode()
