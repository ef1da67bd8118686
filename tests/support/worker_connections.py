"""Opens connections to different workers of a node, using /proc to identify the worker that accepted each one."""

from __future__ import annotations

import http.client
import os
from collections import defaultdict
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Final

from tests.support.node_process import RunningNode
from tests.support.process_tree import children_of

MAX_CONNECTIONS: Final = 500
"""Opened until every worker has its share: who accepts one is chance."""
ESTABLISHED: Final = "01"


def connect_to_every_worker(node: RunningNode, workers: int, each: int) -> list[http.client.HTTPConnection]:
    """Open connections, `each` with every one of the `workers`."""
    held: dict[int, list[http.client.HTTPConnection]] = defaultdict(list)
    with ExitStack() as on_failure:
        for _ in range(MAX_CONNECTIONS):
            connection = http.client.HTTPConnection("127.0.0.1", node.port, timeout=60)
            on_failure.callback(connection.close)
            connection.request("GET", "/")  # A response proves that a worker has accepted the connection.
            connection.getresponse().read()
            pid = _holder(node, connection)
            if pid is not None and len(held[pid]) < each:
                held[pid].append(connection)
            else:
                connection.close()
            if len(held) == workers and all(len(some) == each for some in held.values()):
                on_failure.pop_all()
                return [connection for some in held.values() for connection in some]
        raise AssertionError(f"{MAX_CONNECTIONS} connections did not reach {workers} workers {each} times each")


def _holder(node: RunningNode, connection: http.client.HTTPConnection) -> int | None:
    """Return the PID of the worker at the other end, or None if the kernel did not list the connection.

    /proc/net/tcp is not a snapshot. It can repeat or omit a row while other connections open and close.
    """
    ends = [f"0100007F:{port:04X}" for port in (node.port, connection.sock.getsockname()[1])]
    rows = map(str.split, Path("/proc/net/tcp").read_text().splitlines())
    sockets = {f"socket:[{row[9]}]" for row in rows if row[1:4] == [*ends, ESTABLISHED]}
    for pid in children_of(node.pid):
        with suppress(FileNotFoundError, ProcessLookupError):  # The process has exited.
            if sockets.intersection(map(_open_file, Path(f"/proc/{pid}/fd").iterdir())):
                return pid
    return None


def _open_file(descriptor: Path) -> str:
    try:
        return os.readlink(descriptor)
    except FileNotFoundError:  # closed since the listing
        return ""
