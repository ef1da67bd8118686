"""A link to the tests' PostgreSQL that can hold its traffic back silently, as a cut cable does."""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from psycopg.conninfo import conninfo_to_dict


class WideAreaLink:
    """Made by `wide_area_link`. `url` leads through it."""

    def __init__(self, url: str) -> None:
        target = conninfo_to_dict(url)
        self._path = f"{target['host']}/.s.PGSQL.5432"
        self._is_up = threading.Event()
        self._is_up.set()
        self._sockets = [listener := socket.create_server(("127.0.0.1", 0))]
        self.url = f"postgresql://{target['user']}@127.0.0.1:{listener.getsockname()[1]}/{target['dbname']}"
        threading.Thread(target=self._accept, args=(listener,), daemon=True).start()

    def cut(self) -> None:
        self._is_up.clear()

    def restore(self) -> None:
        self._is_up.set()

    def close(self) -> None:
        for each in self._sockets:
            _end(each)
        self.restore()

    def _accept(self, listener: socket.socket) -> None:
        with suppress(OSError):
            while True:
                client, server = listener.accept()[0], socket.socket(socket.AF_UNIX)
                client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                self._sockets += (client, server)
                threading.Thread(target=self._connect, args=(client, server), daemon=True).start()

    def _connect(self, client: socket.socket, server: socket.socket) -> None:
        self._is_up.wait()
        with suppress(OSError):
            server.connect(self._path)
        threading.Thread(target=self._carry, args=(server, client), daemon=True).start()
        self._carry(client, server)

    def _carry(self, source: socket.socket, sink: socket.socket) -> None:
        with suppress(OSError):
            while data := source.recv(1 << 20):
                self._is_up.wait()
                sink.sendall(data)
        self._is_up.wait()
        _end(source)
        _end(sink)


def _end(one: socket.socket) -> None:
    with suppress(OSError):
        one.shutdown(socket.SHUT_RDWR)
    one.close()


@contextmanager
def wide_area_link(url: str) -> Iterator[WideAreaLink]:
    link = WideAreaLink(url)
    try:
        yield link
    finally:
        link.close()
