"""Uploads and downloads large objects in parallel over raw HTTP/1.1 sockets, and verifies every byte.

Each body repeats one random block, so the client needs no disk space and little memory.
"""

from __future__ import annotations

import os
import socket
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from benchmarks.bench.target import Target

MIB = 1 << 20
BLOCK_BYTES = 4 * MIB
UNSIGNED = "UNSIGNED-PAYLOAD"
TIMEOUT_SECONDS = 300.0


class TransferFailed(Exception):
    """A transfer failed or returned the wrong data."""


@dataclass(frozen=True, slots=True)
class Job:
    method: str
    key: str


class Transfers:
    """Uploads and downloads objects of one size."""

    def __init__(self, target: Target, size: int) -> None:
        self._target = target
        self._size = size
        # The block is doubled, so that a slice that wraps around its end is contiguous.
        self._block = os.urandom(BLOCK_BYTES)
        self._pattern = memoryview(self._block + self._block)

    def run(self, jobs: Sequence[Job]) -> float:
        """Run all jobs in parallel and return the elapsed seconds. Raises `TransferFailed`."""
        began = time.monotonic()
        with ThreadPoolExecutor(len(jobs)) as pool:
            for future in [pool.submit(self._do, job) for job in jobs]:
                future.result()
        return time.monotonic() - began

    def _do(self, job: Job) -> None:
        action: Callable[[str], None] = {"PUT": self.put, "GET": self.get}[job.method]
        try:
            action(job.key)
        except OSError as error:
            raise TransferFailed(f"{job.method} {job.key}: {error}") from error

    def put(self, key: str) -> None:
        with self._connect() as connection:
            connection.sendall(self._target.head("PUT", key, body_bytes=self._size, body_sha256=UNSIGNED))
            left = self._size
            while left:
                count = min(left, BLOCK_BYTES)
                connection.sendall(self._pattern[:count])
                left -= count
            status, head, _ = _read_head(connection)
            if status != 200:
                raise TransferFailed(f"PUT {key} was answered {head!r}")

    def get(self, key: str) -> None:
        with self._connect() as connection:
            connection.sendall(self._target.head("GET", key))
            status, head, first = _read_head(connection)
            if status != 200:
                raise TransferFailed(f"GET {key} was answered {head!r}")
            self._check(key, 0, memoryview(first))
            received = len(first)
            room = memoryview(bytearray(MIB))
            while received < self._size:
                count = connection.recv_into(room)
                if not count:
                    raise TransferFailed(f"GET {key} ended after {received} of {self._size} bytes")
                self._check(key, received, room[:count])
                received += count

    def _check(self, key: str, offset: int, piece: memoryview) -> None:
        at = offset % BLOCK_BYTES
        if piece != self._pattern[at : at + len(piece)]:
            raise TransferFailed(f"GET {key}: wrong bytes within {len(piece)} at {offset}")

    def _connect(self) -> socket.socket:
        return socket.create_connection((self._target.address, self._target.port), timeout=TIMEOUT_SECONDS)


def _read_head(connection: socket.socket) -> tuple[int, bytes, bytes]:
    """Read a response head, and return the status, the head and any body bytes received with it."""
    data = b""
    while b"\r\n\r\n" not in data:
        piece = connection.recv(65536)
        if not piece:
            raise TransferFailed(f"the connection ended after {data!r}")
        data += piece
    head, _, rest = data.partition(b"\r\n\r\n")
    return int(head.split()[1]), head, rest
