"""A local TCP proxy that can be cut, after which it resets existing and new connections until it is restored.

It can also cut itself partway through a client's data, so that tests do not depend on timing.
"""

from __future__ import annotations

import socket
import struct
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

_AT_ONCE = struct.pack("ii", 1, 0)
"""For SO_LINGER: what was not sent yet is dropped, and the other side sees a reset."""


class CutRelay:
    """Made by `cut_relay`. Set `target_port` before somebody connects."""

    def __init__(self) -> None:
        self.target_port = 0
        self.sent_bytes = 0
        """By clients, in all."""
        self._cut_at: float = float("inf")
        self._lock = threading.Lock()
        self._is_cut = False
        self._sockets: set[socket.socket] = set()
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    def cut(self) -> None:
        with self._lock:
            self._is_cut = True
            self._cut_at = float("inf")
            while self._sockets:
                self._end(self._sockets.pop())

    def cut_after(self, sent_bytes: int) -> None:
        """As soon as clients have sent so many more."""
        with self._lock:
            self._cut_at = self.sent_bytes + sent_bytes

    def mend(self) -> None:
        with self._lock:
            self._is_cut = False

    def close(self) -> None:
        self._end(self._listener)
        self.cut()

    @staticmethod
    def _end(one: socket.socket) -> None:
        with suppress(OSError):
            one.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _AT_ONCE)
        with suppress(OSError):
            one.shutdown(socket.SHUT_RDWR)  # wakes the thread that waits for it
        one.close()

    def _accept(self) -> None:
        """The port stays ours while the way is cut: another process could take it."""
        with suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                with self._lock:
                    if self._is_cut:
                        self._end(client)
                        continue
                    server = socket.create_connection(("127.0.0.1", self.target_port))
                    self._sockets |= {client, server}
                for source, sink in ((client, server), (server, client)):
                    threading.Thread(target=self._pass, args=(source, sink, source is client), daemon=True).start()

    def _pass(self, source: socket.socket, sink: socket.socket, by_client: bool) -> None:
        with suppress(OSError):
            while data := source.recv(1 << 18):
                if by_client:
                    with self._lock:
                        self.sent_bytes += len(data)
                        is_over = self.sent_bytes >= self._cut_at
                    if is_over:
                        self.cut()
                sink.sendall(data)
        with self._lock:
            for one in (source, sink):
                self._sockets.discard(one)
                with suppress(OSError):
                    one.shutdown(socket.SHUT_RDWR)
                one.close()


@contextmanager
def cut_relay() -> Iterator[CutRelay]:
    relay = CutRelay()
    try:
        yield relay
    finally:
        relay.close()
