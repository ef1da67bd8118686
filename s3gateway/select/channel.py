"""The socket protocol with which a query process requests object data from the gateway and returns rows.

query -> gateway     frames, each with a kind, a payload length and the payload
gateway -> query     a length-prefixed pickled `QueryTask`, then exactly the requested bytes, in order

After the frames REUSABLE and DONE, the process is silent until it gets another task.
"""

from __future__ import annotations

import enum
import pickle
import socket
import threading
from dataclasses import dataclass
from struct import Struct
from typing import Final, Protocol

from s3gateway.select.selection import SelectRequest


class FrameKind(enum.IntEnum):
    WANTED = 1
    """A request for the object's bytes in [start, stop). The payload holds the two offsets."""
    RECORDS = 2
    COUNTED = 3
    """A heartbeat with the bytes scanned and processed, sent every second even without progress."""
    DONE = 4
    """The end of the query, with the same payload as COUNTED."""
    REFUSED = 5
    """An error. The payload holds the code and the message, separated by NUL."""
    REUSABLE = 6
    """The announcement that the process will accept another task after DONE."""


FRAME: Final = Struct(">BI")
PAIR: Final = Struct(">QQ")
LENGTH: Final = Struct(">I")
_SMALL_OBJECT_BYTES: Final = 256 << 10


@dataclass(frozen=True, slots=True)
class QueryTask:
    """A query to run, with the object's size and the limits on memory and CPU time."""

    selection: SelectRequest
    size: int
    memory_bytes: int
    cpu_seconds: int


class ObjectSource(Protocol):
    """The queried object, with the number of bytes that were read from it before and after decompression."""

    scanned_bytes: int
    processed_bytes: int

    def read(self, start: int, stop: int) -> bytes: ...


class QueryChannel:
    """The query process's end of the socket. It is thread-safe."""

    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection
        self._read_lock = threading.Lock()
        self._send_lock = threading.RLock()
        self._is_running = False
        self._size = 0
        self._whole: bytes | None = None
        """A small object, once it has been fetched. The header of a CSV is read before its rows."""
        self.scanned_bytes = self.processed_bytes = 0

    def task(self) -> QueryTask:
        (length,) = LENGTH.unpack(self._receive(LENGTH.size))
        # Only the gateway that started this process can write to the socket.
        task: QueryTask = pickle.loads(self._receive(length))  # noqa: S301
        self._size, self._whole = task.size, None
        self.scanned_bytes = self.processed_bytes = 0
        self._is_running = True
        return task

    def read(self, start: int, stop: int) -> bytes:
        """Fetch the object's bytes in [start, stop) from the gateway."""
        if start >= stop:
            return b""
        with self._read_lock:
            if self._whole is None:
                self.send_frame(FrameKind.WANTED, PAIR.pack(start, stop))
                data = self._receive(stop - start)
            else:
                data = self._whole[start:stop]
            if len(data) == self._size <= _SMALL_OBJECT_BYTES:
                self._whole = data
            self.scanned_bytes += len(data)
            return data

    def send_frame(self, kind: FrameKind, payload: bytes) -> None:
        with self._send_lock:
            self._connection.sendall(FRAME.pack(kind, len(payload)) + payload)

    def send_heartbeat(self) -> None:
        with self._send_lock:
            if self._is_running:
                self.send_frame(FrameKind.COUNTED, self._counted())

    def send_done(self) -> None:
        with self._send_lock:
            self._is_running = False
            self.send_frame(FrameKind.DONE, self._counted())

    def _counted(self) -> bytes:
        """Return the payload for COUNTED and DONE. The scanned count is capped at the object's size despite rereads."""
        scanned = min(self.scanned_bytes, self._size)
        return PAIR.pack(scanned, self.processed_bytes or scanned)

    def _receive(self, count: int) -> bytes:
        data = b""
        while len(data) < count:
            if not (more := self._connection.recv(count - len(data), socket.MSG_WAITALL)):
                raise ConnectionError("the gateway has given this query up")
            data += more
        return data


class ObjectInMemory:
    """A source without a gateway, for a query on the process's own data."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self.scanned_bytes = self.processed_bytes = 0

    def read(self, start: int, stop: int) -> bytes:
        return self._data[start:stop]
