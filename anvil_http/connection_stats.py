"""Publishes metrics for this process's open connections and streams, and for those that the listener rejected.

Streams are counted in a plain integer and published periodically, because updating a gauge would cost more than the
rest of a small request's bookkeeping.
"""

from __future__ import annotations

from dataplane.telemetry.metrics import LISTENER_CONNECTIONS, LISTENER_REFUSALS, LISTENER_STREAMS

_REFUSALS = {
    reason: LISTENER_REFUSALS.labels(reason)
    for reason in ("connections", "streams", "malformed", "too-large", "flood", "timeout", "tls")
}
_CONNECTIONS = {protocol: LISTENER_CONNECTIONS.labels(protocol) for protocol in ("http1", "http2")}


class ConnectionStats:
    """The connection and stream counters of one listener, for use from a single event loop."""

    def __init__(self) -> None:
        self.streams = 0

    def joined(self, protocol: str) -> None:
        _CONNECTIONS[protocol].inc()

    def left(self, protocol: str) -> None:
        _CONNECTIONS[protocol].dec()
        self.publish()

    def refused(self, reason: str) -> None:
        _REFUSALS[reason].inc()

    def publish(self) -> None:
        LISTENER_STREAMS.set(self.streams)
