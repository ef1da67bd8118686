"""Workloads for range reads and for mostly idle connections."""

from __future__ import annotations

import random
import socket
import time
from collections.abc import Sequence

from benchmarks.bench.loadgen import Request
from benchmarks.bench.target import Target
from benchmarks.limits.crowd import allow_open_files

KIB = 1 << 10
FOOTER_BYTES = 64 * KIB
COLUMN_CHUNKS = 20
"""The number of column chunks that are read after each footer."""
SMALLEST_CHUNK, LARGEST_CHUNK = 8 * KIB, 1024 * KIB


def ranged(target: Target, key: str, start: int, stop: int) -> Request:
    head = target.head("GET", key).removesuffix(b"\r\n")
    return Request(head + f"Range: bytes={start}-{stop - 1}\r\n\r\n".encode(), reply_bytes=stop - start)


def as_parquet_readers(target: Target, key: str, size: int, files: int) -> list[Request]:
    """Return requests for the footer length, the footer, and random column chunks of 8 KiB to 1 MiB."""
    chance = random.Random(size)
    found = []
    for _ in range(files):
        found += [ranged(target, key, size - 8, size), ranged(target, key, size - FOOTER_BYTES, size)]
        for _ in range(COLUMN_CHUNKS):
            length = int(SMALLEST_CHUNK * (LARGEST_CHUNK / SMALLEST_CHUNK) ** chance.random())
            start = chance.randrange(size - length)
            found.append(ranged(target, key, start, start + length))
    return found


def of_one_length(target: Target, key: str, size: int, length: int, count: int) -> list[Request]:
    chance = random.Random(length)
    starts = [chance.randrange(size - length) for _ in range(count)]
    return [ranged(target, key, start, start + length) for start in starts]


class Connected:
    """Persistent connections that send requests round-robin at a fixed total rate."""

    def __init__(self, target: Target, request: Request, count: int) -> None:
        allow_open_files(count + 256)
        self._request = request
        address = (target.address, target.port)
        self._connections: Sequence[socket.socket] = [socket.create_connection(address, 30) for _ in range(count)]

    def request(self, per_second: float, seconds: float) -> int:
        """Send requests for `seconds`, and return their count."""
        count, began = int(per_second * seconds), time.monotonic()
        for number in range(count):
            while (early := began + number / per_second - time.monotonic()) > 0:
                time.sleep(early)
            connection = self._connections[number % len(self._connections)]
            connection.sendall(self._request.head)
            left = self._request.reply_bytes
            head, _, body = connection.recv(64 * KIB).partition(b"\r\n\r\n")
            assert head.startswith(b"HTTP/1.1 200"), head
            left -= len(body)
            while left > 0:
                left -= len(connection.recv(64 * KIB))
        return count

    def close(self) -> None:
        for connection in self._connections:
            connection.close()
