"""Distributes the connections of a shared listening socket evenly among workers.

An event loop's built-in server accepts all pending connections at once, so the first worker to wake up would take an
entire burst and leave the others idle. Here a worker accepts connections only until it has more than another worker,
and then waits briefly. An iteration of a busy loop is long, so it must accept many connections to keep up.
"""

from __future__ import annotations

import asyncio
import errno
import logging
import socket
import time
from collections.abc import Callable

from anvil_site.node.processes.load_table import LoadTable

logger = logging.getLogger("anvil_site.node.processes.acceptor")

YIELD_SECONDS = 0.002
"""The time for which a worker leaves a connection to a less loaded worker before accepting it anyway."""
BUSY_SECONDS_PER_CONNECTION = 0.001
"""After that wait, a worker accepts one connection for each such amount of CPU time that it has used meanwhile."""
RETRY_SECONDS = 0.5
"""The pause in accepting after running out of descriptors or memory. Pending connections stay in the backlog."""
_EXHAUSTED = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM})


class Acceptor:
    """Accepts connections for one worker, with `close` and `wait_closed` as in `asyncio.Server`.

    Create and start it in the event loop that it serves.
    """

    def __init__(
        self,
        listening: socket.socket,
        protocol: Callable[[], asyncio.Protocol],
        *,
        backlog: int,
        held: Callable[[], int],
        room: Callable[[], int],
        load: LoadTable | None = None,
    ) -> None:
        """Create the acceptor.

        `held` returns this worker's current number of connections. `room` returns how many more it can take without
        dropping any. Beyond that, it accepts one per loop iteration, so that refusals have time to finish.
        """
        self._loop = asyncio.get_running_loop()
        self._listening = listening
        self._protocol = protocol
        self._backlog = backlog
        self._connection_count = held
        self._room = room
        self._load = load
        self._connecting: set[asyncio.Task[None]] = set()
        self._pause: asyncio.TimerHandle | None = None
        self._closed = False

    def start(self) -> None:
        self._listening.setblocking(False)
        self._listening.listen(self._backlog)
        self._loop.add_reader(self._listening, self._accept_fairly)

    def publish(self) -> None:
        """Publish this worker's connection count.

        The owner must also call this, as the acceptor does not see closes.
        """
        if self._load is not None:
            self._load.publish(self._count())

    def close(self) -> None:
        """Stop accepting connections.

        Existing connections and the listening socket, which the caller owns, stay open.
        """
        if self._closed:
            return
        self._closed = True
        self._loop.remove_reader(self._listening)
        if self._pause is not None:
            self._pause.cancel()

    async def wait_closed(self) -> None:
        """Accept the connections left in the kernel's queue, up to one full backlog.

        Their clients are already connected, and would be reset when the socket is closed.
        """
        for _ in range(self._backlog):
            while self._connecting:
                await asyncio.wait(self._connecting)
            if self._listening.fileno() < 0 or not self._take():
                return

    def _count(self) -> int:
        return self._connection_count() + len(self._connecting)

    def _accept_fairly(self, overdue: int = 0) -> None:
        """Accept `overdue` connections, and more until another worker has fewer."""
        for number in range(max(1, min(self._backlog, self._room() - len(self._connecting)))):
            if number >= overdue and self._is_ahead():
                if not number:  # Otherwise, the next iteration shows whether a connection is left.
                    self._pause_for(YIELD_SECONDS)
                return
            if not self._take():
                return

    def _is_ahead(self) -> bool:
        lowest = None if self._load is None else self._load.min_of_others()
        return lowest is not None and self._count() > lowest

    def _take(self) -> bool:
        """Accept one pending connection, and return whether there was one."""
        try:
            connection, _ = self._listening.accept()
        except BlockingIOError, InterruptedError, ConnectionAbortedError:
            return False  # Another worker accepted the connection, or the client disconnected.
        except OSError as error:
            if error.errno not in _EXHAUSTED:
                raise
            logger.error("Cannot accept connections: %s; retrying", error.strerror)
            self._pause_for(RETRY_SECONDS)
            return False
        connection.setblocking(False)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        arriving = self._loop.create_task(self._connect(connection))
        self._connecting.add(arriving)
        arriving.add_done_callback(self._connecting.discard)
        self.publish()
        return True

    async def _connect(self, connection: socket.socket) -> None:
        try:
            await self._loop.connect_accepted_socket(self._protocol, connection)
        except OSError as error:
            connection.close()
            logger.info("Connection closed before it was set up: %s", error)

    def _pause_for(self, seconds: float) -> None:
        if self._pause is None and not self._closed:
            self._loop.remove_reader(self._listening)
            self._pause = self._loop.call_later(seconds, self._resume, time.thread_time())

    def _resume(self, paused_at: float) -> None:
        self._pause = None
        self._loop.add_reader(self._listening, self._accept_fairly)
        self._accept_fairly(max(1, int((time.thread_time() - paused_at) / BUSY_SECONDS_PER_CONNECTION)))
