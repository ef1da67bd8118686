"""The fork server for queries, which holds an open DuckDB database and the SQL parser.

Forking starts a query within milliseconds and isolates its memory, so that a crash cannot affect other requests.
The server itself never sees a client's expression or data.
"""

from __future__ import annotations

import os
import select
import socket
import threading
import traceback
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from itertools import product
from typing import Final, NoReturn

from dataplane.runtime.sandbox.fork_loop import run_fork_server
from s3gateway.select import engine
from s3gateway.select.channel import FrameKind, ObjectInMemory, QueryChannel
from s3gateway.select.selection import CsvInput, CsvOutput, JsonInput, SelectRequest

HEARTBEAT_SECONDS: Final = 1.0
_SAMPLES: Final[Sequence[tuple[CsvInput | JsonInput, bytes]]] = (
    (CsvInput("USE"), b"a,b\nx,1\n"),
    (JsonInput(lines=True), b'{"a": "x", "b": 1}\n'),
)
_SAMPLE_EXPRESSIONS: Final = (
    "SELECT COUNT(*) FROM S3Object",
    "SELECT s.a FROM S3Object s WHERE s.a = 'x' AND s.b > 0 AND CAST(s.b AS INT) < 2",
)


def _prepared_engine() -> engine.QueryEngine:
    """Open the engine and run sample queries, so that what the libraries set up on first use is inherited too."""
    prepared = engine.QueryEngine()
    for (source, data), expression in product(_SAMPLES, _SAMPLE_EXPRESSIONS):
        selection = SelectRequest(expression, source, CsvOutput())
        list(engine.SelectQuery(ObjectInMemory(data), selection, len(data), prepared).records())
    return prepared


def _serve(prepared: engine.QueryEngine, connection: socket.socket) -> NoReturn:
    status = 1
    try:
        link = QueryChannel(connection)
        threading.Thread(target=_watch, args=(connection, link), daemon=True).start()
        engine.run(link, prepared)
        status = 0
    except ConnectionError:
        pass  # The gateway canceled the query, or has no other.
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
            link.send_heartbeat()
    os._exit(1)


if __name__ == "__main__":
    run_fork_server(partial(_serve, _prepared_engine()))
