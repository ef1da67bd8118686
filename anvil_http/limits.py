"""The listener's limits and timeouts."""

from __future__ import annotations

from dataclasses import dataclass

KIB = 1024
MIB = 1024 * KIB


@dataclass(frozen=True, slots=True)
class ListenerLimits:
    """The limits of one listener. The defaults suit a data-center network, with or without a proxy."""

    # Every connection
    max_connections: int = 8192
    """The maximum number of connections per worker. If all are in use, further ones get an error and are closed."""
    evict_after_seconds: float = 2.0
    """At `max_connections`, a connection that has been unused for this long is closed to make room for a new one."""
    max_refused: int = 128
    """The maximum number of excess connections that receive an error response instead of being dropped."""
    refused_seconds: float = 5.0
    """The time that an excess connection has to send its request."""
    first_bytes_seconds: float = 60.0
    """The timeout from accepting a connection to detecting its protocol.

    Client pools may connect long before their first request.
    """
    idle_seconds: float = 180.0
    """The timeout for a connection with no request in progress.

    It exceeds the idle timeouts of Caddy (120 s), Go (90 s) and nginx (60 s), so the proxy closes first and never sends
    a request on a closing connection.
    """
    stall_seconds: float = 60.0
    """The timeout for a client that stops reading its response."""
    body_stall_seconds: float = 120.0
    """The timeout for a client that stops sending a body that the application is waiting for.

    It exceeds the applications' own timeouts, so that they can respond with a specific error first.
    """
    header_bytes: int = 64 * KIB
    """The maximum combined size of the request line and headers. S3 allows 8 KiB of headers, and proxies add more."""
    header_count: int = 256
    write_buffer_bytes: int = 256 * KIB
    """The amount of response data buffered in user space per socket before applications must wait.

    A larger buffer gains nothing and delays small responses behind large ones.
    """

    # TLS
    max_handshakes: int = 2048
    """The maximum number of connections per worker and TLS port that are silent or in their handshake.

    A connection has `first_bytes_seconds` to begin its handshake and `header_seconds` to complete it.
    """
    tls_linger_bytes: int = 1024 * MIB
    """The replacement for `linger_bytes` when an upload over TLS is answered early.

    Some clients read the response after a broken pipe, but not after the TLS error that a reset causes.
    """
    tls_linger_seconds: float = 30.0

    # HTTP/1.1
    header_seconds: float = 20.0
    """The timeout from a request's first byte to the end of its headers, which defends against Slowloris."""
    request_buffer_bytes: int = 1 * MIB
    """The maximum amount of body data read ahead of the application before reading from the socket pauses."""
    initial_buffer_bytes: int = 68 * KIB
    """The read-ahead limit, for both protocols, until the application starts to read the body.

    It bounds the memory of a queued request, apart from one socket read on HTTP/1.1, and fits a 64 KiB body with its
    metadata. A gRPC client that has successfully sent a larger body gets `stream_window_bytes` from then on.
    """
    linger_bytes: int = 2 * MIB
    """The maximum amount of body data discarded after an early response, so that the client receives the response
    instead of a reset.
    """
    linger_seconds: float = 2.0
    half_close_seconds: float = 1.0
    """How often to check that a client which has closed its sending side is still waiting for the response."""

    last_request_seconds: float = 1.0
    """The time for which an idle connection stays open during a graceful shutdown, because a busy client's next request
    may already be in transit.
    """

    # HTTP/2
    max_streams: int = 128
    """The maximum number of open streams per connection, as initially advertised. Each further stream is refused."""
    settled_streams: int = 128
    """The stream limit to advertise once the connection has been quiet, if it is below `max_streams`.

    It is 16 with several workers, because load is spread by connection and a proxy opens a new connection only when one
    is full. It is never advertised initially or under load: Go's transport, and therefore Caddy, would fail uploads
    already assigned to the connection with "cannot rewind body" (measured: up to 14 of 32). The enforced limit is
    always `max_streams`.
    """
    settling_seconds: float = 1.0
    """The time for which at most half of `settled_streams` must be open for the connection to count as quiet."""
    stream_window_bytes: int = 1 * MIB + 64 * KIB
    """The receive window of a stream whose body is being read, which bounds the data in transit.

    It fits a native API message with the maximum amount of data.
    """
    max_frame_bytes: int = 256 * KIB
    max_continuations: int = 16
    quantum_bytes: int = 256 * KIB
    """The amount of data written for one stream before the next stream has its turn."""
    ping_seconds: float = 30.0
    """The time after which a silent HTTP/2 peer with requests in progress is sent a PING."""
    drain_ping_seconds: float = 2.0
    """The time for which a graceful shutdown waits for its PING to be acknowledged before the final GOAWAY."""
    goaway_delay_seconds: float = 0.2
    """The delay between the acknowledgement of the shutdown PING and the final GOAWAY.

    A client may assign a request to the connection before reading the first GOAWAY, and send it after the
    acknowledgement. Refusing such an upload fails it in Go's transport, and therefore Caddy, with "cannot rewind body".
    """

    # Flood limits: token bucket sizes and refill rates
    control_burst: int = 1000
    control_per_second: float = 200.0
    """The allowed rate of SETTINGS, PING, PRIORITY, unknown frames, empty DATA and frames for closed streams."""
    window_update_burst: int = 10_000
    window_update_per_second: float = 1000.0
    """The allowed rate of WINDOW_UPDATE frames, in addition to one for each KiB sent."""
    reset_burst: int = 1000
    reset_per_second: float = 100.0
    """The allowed rate of streams that are cancelled, malformed or over the limit (rapid reset)."""

    # gRPC
    grpc_message_bytes: int = 16 * MIB
    """The maximum size of a gRPC message in either direction. The native API streams objects in far smaller ones."""
    grpc_calls: int = 256
    """The maximum number of in-flight calls per worker. Further calls fail with RESOURCE_EXHAUSTED."""
    grpc_object_calls: int = 2048
    """The same for calls that read, write or list objects. They are counted separately, because the application shares
    its own, lower limit fairly among tenants.
    """
    grpc_watches: int = 1024
    """The maximum number of open watches per worker, which are counted separately from other calls."""
    grpc_partial_bytes: int = 32 * MIB
    """The maximum total size of partly received messages across all calls."""

    @property
    def header_block_bytes(self) -> int:
        """The largest HTTP/2 header block that is decoded, before and after decompression.

        A block above `header_bytes` must still be decoded to keep the connection's HPACK table in step, so that only
        its own request fails. A block above this limit ends the connection.
        """
        return 4 * self.header_bytes

    def tick_seconds(self) -> float:
        """Return the interval between timeout checks, chosen so that no timeout is overrun by more than half."""
        shortest = min(
            self.idle_seconds, self.stall_seconds, self.body_stall_seconds, self.header_seconds, self.ping_seconds
        )
        return max(0.02, min(5.0, shortest / 2))

    def next_tick(self, now_seconds: float) -> float:
        """Return the time of a connection's next timeout check.

        Checks are aligned so that an idle process with thousands of connections rarely wakes up.
        """
        tick = self.tick_seconds()
        due, slot_seconds = now_seconds + tick, tick / _TICK_SLOTS
        return due - due % slot_seconds


_TICK_SLOTS = 10
_DEFAULTS = ListenerLimits()
_MAX_RESERVED_DESCRIPTORS = 1024
_MIN_RESERVED_DESCRIPTORS = 128


def connections_for(descriptors: int, wanted: int) -> int:
    """Return a worker's connection limit: at most half of its open files, and a quarter if it may open only few."""
    share = max(descriptors // 4, min(descriptors - _MAX_RESERVED_DESCRIPTORS, descriptors // 2))
    return max(16, min(wanted, share))


def transfers_for(descriptors: int, connections: int, stores: int) -> int:
    """Return how many transfers fit beside the connections and a reserve for databases, logs and brief file access.

    A transfer may keep a shard open on each store, and a temporary file.
    """
    reserve = min(max(descriptors // 8, _MIN_RESERVED_DESCRIPTORS), _MAX_RESERVED_DESCRIPTORS)
    return max(1, (descriptors - reserve - connections_for(descriptors, connections)) // (stores + 1))


def limits_for(
    workers: int,
    *,
    connections: int = _DEFAULTS.max_connections,
    header_seconds: float = _DEFAULTS.header_seconds,
    stall_seconds: float = _DEFAULTS.stall_seconds,
    idle_seconds: float = _DEFAULTS.idle_seconds,
    watches: int = _DEFAULTS.grpc_watches,
    descriptors: int | None = None,
) -> ListenerLimits:
    """Return the limits for a port shared by `workers` processes, each limited to `descriptors` open files."""
    handshakes, refused = _DEFAULTS.max_handshakes, _DEFAULTS.max_refused
    if descriptors is not None:
        handshakes = max(16, min(handshakes, descriptors // 16))
        connections = connections_for(descriptors, connections)
        refused = min(refused, descriptors // 32)
    return ListenerLimits(
        settled_streams=16 if workers > 1 else _DEFAULTS.settled_streams,
        max_connections=connections,
        max_refused=refused,
        max_handshakes=handshakes,
        header_seconds=header_seconds,
        stall_seconds=stall_seconds,
        body_stall_seconds=stall_seconds * 2,
        idle_seconds=idle_seconds,
        grpc_watches=watches,
    )
