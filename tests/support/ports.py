"""Ports on 127.0.0.1 for the servers that tests start.

A server binds its port seconds after the test chose it, and again after each restart. Meanwhile, the kernel could
assign a port of the ephemeral range to any other socket. These ports therefore lie below that range, in blocks that
one process reserves for as long as it runs.
"""

from __future__ import annotations

import fcntl
import itertools
import os
import socket
import struct
import threading
from collections.abc import Iterator

BLOCK_SIZE = 200
_BLOCKS = range(10_000, 32_600, BLOCK_SIZE)
"""Linux's ephemeral range begins at 32768."""
_REFUSED_PORTS = frozenset({10_080, 13_333})
"""The Fetch standard makes browsers and Node.js refuse the first. MinIO refuses the second while its console is off."""


def _reserve(first_port: int) -> bool:
    """Claim a block by locking its range of bytes in /dev/null, which the kernel releases when this process exits.

    The lock holds in all network namespaces, because a test may ask for a port while it is in one of its own.
    """
    descriptor = os.open(os.devnull, os.O_WRONLY)
    lock = struct.pack("hhqqi", fcntl.F_WRLCK, os.SEEK_SET, first_port, BLOCK_SIZE, 0)
    try:
        fcntl.fcntl(descriptor, fcntl.F_OFD_SETLK, lock)
    except BlockingIOError:
        os.close(descriptor)
        return False
    return True


def _is_free(port: int) -> bool:
    try:
        for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            with socket.socket(type=kind) as probe:
                probe.bind(("127.0.0.1", port))
    except OSError:
        return False
    return True


def _reserved_ports() -> Iterator[int]:
    for first in filter(_reserve, _BLOCKS):
        yield from (port for port in range(first, first + BLOCK_SIZE) if port not in _REFUSED_PORTS)
    raise RuntimeError(
        f"Test processes have used up the ports from {_BLOCKS.start} to {_BLOCKS.stop}. Run fewer at once."
    )


_unused = filter(_is_free, _reserved_ports())
_lock = threading.Lock()


def free_ports(count: int) -> list[int]:
    """Return ports that are free for TCP and UDP, and that no other test receives."""
    with _lock:
        return list(itertools.islice(_unused, count))


def free_port_range(count: int) -> int:
    """Return the first of `count` consecutive free ports."""
    with _lock:
        first = previous = next(_unused)
        while previous - first + 1 < count:
            port = next(_unused)
            first, previous = (first if port == previous + 1 else port), port
        return first
