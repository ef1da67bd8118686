"""Every bound of the listener, with its reason, and the token bucket that meters floods. Pure.

Must not know sockets, protocols or the clock: callers pass the time in.
"""

from __future__ import annotations

from dataclasses import dataclass

KIB = 1024
MIB = 1024 * KIB


@dataclass(frozen=True, slots=True)
class Limits:
    """The bounds of one listener. The defaults suit a node on a data-centre network behind a proxy or not."""

    # Every connection
    max_connections: int = 8192
    """Connections of one worker. Further ones are told so and closed."""
    max_refused: int = 128
    """Connections beyond that which are answered and not just dropped."""
    refused_seconds: float = 5.0
    """How long such a one may take for its request."""
    first_bytes_seconds: float = 60.0
    """From accepting to knowing the protocol; pools of clients connect ahead of their first request."""
    idle_seconds: float = 180.0
    """A connection without a request in progress is closed after this. Above the pools of Caddy (120 s), Go (90 s)
    and nginx (60 s), so that the proxy closes first and never sends into a connection that we are closing."""
    stall_seconds: float = 60.0
    """Nothing of a reply moved although it was the peer's turn."""
    body_stall_seconds: float = 120.0
    """Nothing of a body came although an application waited for it. Longer than applications wait that can answer
    with a reason of their own."""
    header_bytes: int = 64 * KIB
    """Request line and headers together, as received; S3 allows 8 KiB of headers, proxies add some."""
    header_count: int = 256
    write_buffer_bytes: int = 256 * KIB
    """Reply bytes waiting in user space for one socket before applications are made to wait. Larger buys nothing
    and puts small replies behind more bytes of large ones."""

    # HTTP/1.1
    header_seconds: float = 20.0
    """From the first byte of a request to the end of its headers (slow loris)."""
    request_buffer_bytes: int = 1 * MIB
    """Body bytes read ahead of the application; then the socket is not read."""
    unasked_bytes: int = 68 * KIB
    """The same while the application has not asked for any, on either protocol: a request that waits for its turn
    holds no more than this (on HTTP/1.1, and one read of the socket). A body of 64 KiB and what describes it come at
    once. A gRPC client that has sent a larger one with success gets `stream_window_bytes` from then on."""
    linger_bytes: int = 2 * MIB
    """After an answer that came before the whole body: so much of the rest is read and dropped, so that the client
    gets to see the answer instead of a reset."""
    linger_seconds: float = 2.0
    half_close_seconds: float = 1.0
    """How often to check that a client which has closed its sending side is still waiting for the response."""

    last_request_seconds: float = 1.0
    """Graceful shutdown: how long an idle connection stays open. A client that uses it all the time has its next
    request on the way already."""

    # HTTP/2
    max_streams: int = 128
    """Open streams of one connection; further ones are refused, one by one. Advertised at first."""
    settled_streams: int = 128
    """Advertised, if less than `max_streams`, once the connection has been quiet. With several workers 16: a proxy
    opens another connection only when one is full, and only connections spread over workers. Not from the start and
    never under load: Go's transport, and so Caddy, then fails uploads that it has already given to the connection
    (measured: up to 14 of 32 at once, "cannot rewind body"). `max_streams` is what is enforced all along."""
    settling_seconds: float = 1.0
    """Quiet: for so long at most half of `settled_streams` were open at a time."""
    stream_window_bytes: int = 1 * MIB + 64 * KIB
    """Unread request body of one stream whose application is reading; it sizes what is on the wire. A message of the
    native API with all the data that it may have comes at once."""
    max_frame_bytes: int = 256 * KIB
    max_continuations: int = 16
    quantum_bytes: int = 256 * KIB
    """Written of one stream before the next one has its turn."""
    ping_seconds: float = 30.0
    """A silent HTTP/2 peer with requests in progress is asked for a sign of life after this."""
    drain_ping_seconds: float = 2.0
    """Graceful shutdown: how long the first GOAWAY may travel before the final one follows without an answer."""
    crossing_seconds: float = 0.2
    """And after the answer: a client that multiplexes may have given a request to the connection before it read the
    GOAWAY and send it after its answer to the PING. Refused, an upload through Go's transport, and so Caddy, is lost:
    "cannot rewind body"."""

    # Floods: tokens of a bucket, and how many come back per second
    control_burst: int = 1000
    control_per_second: float = 200.0
    """SETTINGS, PING, PRIORITY, unknown and empty DATA frames, frames for streams that are gone."""
    window_update_burst: int = 10_000
    window_update_per_second: float = 1000.0
    """Beyond one for each KiB that was sent."""
    reset_burst: int = 1000
    reset_per_second: float = 100.0
    """Streams the peer opened and then cancelled, broke or opened beyond the limit (rapid reset)."""

    # gRPC
    grpc_message_bytes: int = 16 * MIB
    """One message, either way; the native API carries objects in streams of far smaller ones."""
    grpc_calls: int = 256
    """Calls in progress in one worker; further ones get RESOURCE_EXHAUSTED."""
    grpc_watches: int = 1024
    """The same of calls that last for as long as their callers like."""
    grpc_partial_bytes: int = 32 * MIB
    """Messages of which the end is still missing, of all calls together."""

    @property
    def header_block_bytes(self) -> int:
        """The largest HTTP/2 header block that is decoded, before and after decompression.

        A block above `header_bytes` must still be decoded to keep the connection's HPACK table in step, so that only
        its own request fails. A block above this limit ends the connection.
        """
        return 4 * self.header_bytes

    def tick_seconds(self) -> float:
        """How often a connection looks at its clocks: fine enough that no limit is overrun by more than half."""
        shortest = min(
            self.idle_seconds, self.stall_seconds, self.body_stall_seconds, self.header_seconds, self.ping_seconds
        )
        return max(0.02, min(5.0, shortest / 2))

    def next_tick(self, now_seconds: float) -> float:
        """When a connection looks next. Many look at the same moment, so that an idle process with thousands sleeps."""
        tick = self.tick_seconds()
        due, together = now_seconds + tick, tick / _TICKS_APART
        return due - due % together


_TICKS_APART = 10


class TokenBucket:
    """`burst` tokens at first, `per_second` coming back; `spend` says whether there was one left."""

    __slots__ = ("_burst", "_per_second", "_tokens", "_updated_seconds")

    def __init__(self, burst: float, per_second: float, now_seconds: float) -> None:
        self._burst = burst
        self._per_second = per_second
        self._tokens = float(burst)
        self._updated_seconds = now_seconds

    def spend(self, now_seconds: float, count: float = 1.0) -> bool:
        elapsed = now_seconds - self._updated_seconds
        self._updated_seconds = now_seconds
        if self._tokens < self._burst:
            self._tokens = min(self._burst, self._tokens + max(0.0, elapsed) * self._per_second)
        self._tokens -= count
        return self._tokens >= 0.0

    def earn(self, count: float) -> None:
        """Gives tokens for useful work, beyond `burst` too."""
        self._tokens += count


_DEFAULTS = Limits()
RESERVED_DESCRIPTORS = 1024
"""Open files of a process that are not connections: shards, databases, logs."""


def limits_for(
    workers: int,
    *,
    connections: int = _DEFAULTS.max_connections,
    header_seconds: float = _DEFAULTS.header_seconds,
    stall_seconds: float = _DEFAULTS.stall_seconds,
    idle_seconds: float = _DEFAULTS.idle_seconds,
    watches: int = _DEFAULTS.grpc_watches,
    descriptors: int | None = None,
) -> Limits:
    """The bounds of a listener that shares its port with so many workers, in a process of so many `descriptors`."""
    if descriptors is not None:
        connections = max(16, min(connections, descriptors - RESERVED_DESCRIPTORS, descriptors // 2))
    return Limits(
        settled_streams=16 if workers > 1 else _DEFAULTS.settled_streams,
        max_connections=connections,
        header_seconds=header_seconds,
        stall_seconds=stall_seconds,
        body_stall_seconds=stall_seconds * 2,
        idle_seconds=idle_seconds,
        grpc_watches=watches,
    )
