"""Sends extents of a shard file to a peer with `sendfile`, which does not copy them.

`sendfile` can wait for the drive, so it runs in one of the drive's threads unless the data is in the page cache. It
never waits for the peer: what the socket does not accept is read into memory afterwards and sent by the event loop.
"""

from __future__ import annotations

import contextlib
import logging
import os
import socket
import threading
from collections.abc import Callable, Sequence

from dataplane.runtime.failpoints import hit
from dataplane.transport.base import Extent, OpenShard, ShardFailure, ShardUnreadable

logger = logging.getLogger("dataplane.transport.peers.file_response")


class FileResponse:
    """One response that a thread writes directly to a connection. The event loop must call `close`."""

    def __init__(self, socket_descriptor: int, seal_message: Callable[[], bytes], extents: Sequence[Extent]) -> None:
        """`seal_message` returns the signed message that announces the data. It is called only if sending starts."""
        # The event loop may close its descriptor at any time, and the number could then refer to another connection.
        self._socket = socket.socket(fileno=os.dup(socket_descriptor))
        self._seal_message = seal_message
        self._extents = extents
        self._lock = threading.Lock()
        self._closed = False
        self._sending = False
        self.started = False
        """Whether sending has started. If it is false after `close`, another response can be sent instead."""
        self.unsent_message = b""
        self.unsent_extents: list[Extent] = []

    def send(self, shard: OpenShard) -> None:
        """Send as much as the socket accepts. Raises `ShardFailure` before sending starts."""
        size, needed = shard.size(), max(offset + length for offset, length in self._extents)
        if size < needed:
            raise ShardUnreadable(f"the shard file is truncated: it has {size} bytes, but {needed} are needed")
        with self._lock:
            if self._closed:
                return
            self.started = self._sending = True
        try:
            self._send(shard)
        finally:
            with self._lock:
                self._sending = False
                self._socket.close()

    def close(self) -> None:
        """Prevent sending from starting, or shut the connection down if the thread is still sending."""
        with self._lock:
            self._closed = True
            if self._sending:
                with contextlib.suppress(OSError):
                    self._socket.shutdown(socket.SHUT_RDWR)
            else:
                self._socket.close()

    def read_unsent(self, shard: OpenShard) -> list[bytes]:
        """Read the unsent extents. Their length is already announced, so unreadable ones are replaced by zeros.

        The peer then finds that the frame checksums do not match.
        """
        try:
            return shard.read(self.unsent_extents)
        except ShardFailure as failure:
            logger.warning("Could not read a shard for a peer", extra={"reason": str(failure)})
            return [bytes(length) for _, length in self.unsent_extents]

    def _send(self, shard: OpenShard) -> None:
        # Errors are ignored here because they recur when the rest is read from the file or written to the socket.
        message = self._seal_message()
        with contextlib.suppress(OSError):
            message = message[self._socket.send(message, socket.MSG_MORE) :]
        self.unsent_message = message
        for offset, length in self._extents:
            sent = 0
            if not message and not self.unsent_extents:
                with contextlib.suppress(OSError):
                    hit("shards.read")
                    sent = os.sendfile(self._socket.fileno(), shard.fileno(), offset, length)
            if sent < length:
                self.unsent_extents.append((offset + sent, length - sent))
