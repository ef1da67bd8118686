"""The fork server for queries, which preloads DuckDB and the SQL parser.

Forking starts a query within milliseconds and isolates its memory, so that a crash cannot affect other requests.
"""

from __future__ import annotations

import os
import select
import socket
import threading
import traceback
from contextlib import suppress
from typing import Final, NoReturn

from dataplane.runtime.sandbox.fork_loop import run_fork_server
from s3gateway.select import engine
from s3gateway.select.channel import FrameKind, QueryChannel

HEARTBEAT_SECONDS: Final = 1.0


def _serve(connection: socket.socket) -> NoReturn:
    status = 1
    try:
        link = QueryChannel(connection)
        threading.Thread(target=_watch, args=(connection, link), daemon=True).start()
        engine.run(link)
        status = 0
    except ConnectionError:
        pass  # The gateway canceled the query.
    except Exception:
        traceback.print_exc()
        link.send_frame(FrameKind.REFUSED, b"InternalError\0")
    finally:
        os._exit(status)  # Do not wait for reader threads.


def _watch(connection: socket.socket, link: QueryChannel) -> None:
    """Send a heartbeat every second, and exit the process when the gateway closes the connection."""
    poll = select.poll()
    poll.register(connection, select.POLLRDHUP)
    with suppress(OSError):
        while not poll.poll(HEARTBEAT_SECONDS * 1000):
            link.send_frame(FrameKind.COUNTED, link.counted())
    os._exit(1)


if __name__ == "__main__":
    run_fork_server(_serve)
