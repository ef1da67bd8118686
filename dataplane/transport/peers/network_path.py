"""Measures the network path to one peer from the shard traffic that it carries."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from time import monotonic
from typing import Final

from dataplane.transport.peers.bulk_window import MIN_BULK_BYTES, BulkMessage, BulkRequest, BulkResponse, BulkWindow
from dataplane.transport.peers.wire import DISTANT_SECONDS, MessageWire

NARROW_BYTES_PER_SECOND: Final = 300e6
"""The rate below which fetching a data shard costs more than decoding it from local parity."""
ROUND_TRIP_SAMPLES: Final = 8
LONGER_FACTOR: Final = 4
"""How many times longer a path must have become for its connections to be replaced."""
CHECK_SECONDS: Final = 10.0
"""The least time between two checks of a path's length."""


def is_outdated(wire: MessageWire, round_trip_seconds: float) -> bool:
    """Return whether a connection has adapted to a much shorter path than one with this round-trip time."""
    shortest_seconds = wire.shortest_round_trip_seconds()
    return round_trip_seconds >= DISTANT_SECONDS and 0 < LONGER_FACTOR * shortest_seconds < round_trip_seconds


class NetworkPath:
    """The round-trip time to a peer, and the bulk windows of both directions. It implements `PathQuality`."""

    def __init__(self) -> None:
        self._round_trips: deque[float] = deque(maxlen=ROUND_TRIP_SAMPLES)
        self.round_trip_seconds = 0.0
        self._next_check_at = 0.0
        self.inbound = BulkWindow(lambda: self.round_trip_seconds)
        self.outbound = BulkWindow(lambda: self.round_trip_seconds)

    def sample_round_trip(self, wire: MessageWire) -> None:
        """Record TCP's estimate. The recent minimum is used, because delayed acknowledgments inflate some samples."""
        if seconds := wire.round_trip_seconds():
            self._round_trips.append(seconds)
            self.round_trip_seconds = min(self._round_trips)

    def begin_check(self, wire: MessageWire) -> bool:
        """Return whether a new connection should check if the path has become longer since `wire` was opened.

        Congestion control keeps the small window that sufficed for the shorter path, and widens it very slowly.
        Only a handshake can tell, because the other samples include delayed acknowledgments.
        """
        if not self.is_distant or monotonic() < self._next_check_at or self.is_congested:
            return False
        if not is_outdated(wire, self.round_trip_seconds):
            return False
        self._next_check_at = monotonic() + CHECK_SECONDS
        return True

    def bulk_message(
        self, request_bytes: int, response_bytes: int = 0, stores: Iterable[int] = ()
    ) -> BulkMessage | None:
        """Return the tracker for an exchange with these payloads, or None if both are small.

        `stores` are those from which the peer reads the response.
        """
        if request_bytes >= MIN_BULK_BYTES:
            return BulkRequest(self.outbound, request_bytes)
        return BulkResponse(self.inbound, response_bytes, stores) if response_bytes >= MIN_BULK_BYTES else None

    @property
    def progressed_at(self) -> float:
        return max(self.inbound.progressed_at, self.outbound.progressed_at)

    @property
    def is_distant(self) -> bool:
        return self.round_trip_seconds >= DISTANT_SECONDS

    @property
    def is_congested(self) -> bool:
        return self.inbound.is_congested or self.outbound.is_congested

    @property
    def is_narrow(self) -> bool:
        return self.read_bytes_per_second < NARROW_BYTES_PER_SECOND

    @property
    def read_bytes_per_second(self) -> float:
        return self.inbound.bytes_per_second

    @property
    def write_bytes_per_second(self) -> float:
        return self.outbound.bytes_per_second

    @property
    def read_ahead_bytes(self) -> int:
        return self.inbound.limit_bytes if self.is_distant else 0
