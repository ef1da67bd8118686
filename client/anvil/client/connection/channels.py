"""A pool of gRPC connections to one address, which grows with the number of concurrent calls.

Each connection is served by one worker process of a node and allows a limited number of concurrent calls. More
connections reach more workers, and prevent a download that is not being read from delaying other calls for long.
"""

from __future__ import annotations

from typing import Any, Final

import grpc
import grpc.aio

from anvil.client.connection.methods import Method

CALLS_PER_CONNECTION: Final = 8
"""The number of concurrent calls per connection at which another is opened. Nodes allow at least 16."""
MAX_CONNECTIONS: Final = 16

_OPTIONS: Final = (
    # Without this, all of a process's channels to one address share a connection.
    ("grpc.use_local_subchannel_pool", 1),
    # Cap the reconnect backoff, which would otherwise grow to minutes.
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 2000),
    # Keepalives detect a dead peer while calls are waiting for it.
    ("grpc.keepalive_time_ms", 15_000),
    ("grpc.keepalive_timeout_ms", 10_000),
    ("grpc.max_receive_message_length", 16 << 20),
)


class _Connection:
    def __init__(self, channel: Any) -> None:
        self.channel = channel
        self.calls = 0

    def ended(self, _call: Any) -> None:
        self.calls -= 1


class ChannelPool:
    """A connection pool bound to the event loop that created it. Without `credentials` it does not use TLS."""

    def __init__(self, target: str, credentials: grpc.ChannelCredentials | None) -> None:
        self._target = target
        self._credentials = credentials
        self._connections: list[_Connection] = []

    def begin(self, kind: str, method: Method[Any, Any], *request: Any, apart: bool = False, **options: Any) -> Any:
        """Start a call on the least busy connection.

        `kind` names a method of a gRPC channel, such as `unary_stream`. `apart` prefers a new connection to a busy one.
        """
        connection = self._min_busy(1 if apart else CALLS_PER_CONNECTION)
        stub = getattr(connection.channel, kind)(method.path, method.request.SerializeToString, method.decode)
        call = stub(*request, **options)
        connection.calls += 1
        call.add_done_callback(connection.ended)
        return call

    async def close(self) -> None:
        """Close all connections and cancel their calls."""
        for connection in self._connections:
            await connection.channel.close()

    def _min_busy(self, threshold: int) -> _Connection:
        found = min(self._connections, key=lambda connection: connection.calls, default=None)
        if found is None or (found.calls >= threshold and len(self._connections) < MAX_CONNECTIONS):
            if self._credentials is None:
                channel = grpc.aio.insecure_channel(self._target, options=_OPTIONS)
            else:
                channel = grpc.aio.secure_channel(self._target, self._credentials, options=_OPTIONS)
            found = _Connection(channel)
            self._connections.append(found)
        return found
