"""Measures this machine's TCP traffic, which shows when a link needs probes, and tells a full one from a faulty one."""

from __future__ import annotations

import math
import time
from collections import Counter, deque
from collections.abc import Collection, Mapping

from anvil_site.node.cluster.health.tcp_statistics import TcpConnection, TcpStatistics, all_connections
from gossip.health.report import SLOW_SECONDS, SMALL_PROBE_BYTES, PathQuality, is_doubtful, with_shared_traffic

_ROUNDS = 10
_ROUND_SECONDS = 0.4
"""The shortest time between samples, so that frequent reports do not shorten the period that they cover."""
_UNUSED = TcpStatistics(0, 0, 0, 0, 0, 0, 0, 0)


class PeerTraffic:
    """Watches the ordinary traffic to one peer. It cannot judge the path, but it shows when probes must do so."""

    def __init__(self) -> None:
        self._connections: Mapping[TcpConnection, TcpStatistics] = {}
        self._local_host: str | None = None

    def has_flowed_well(self, host: str) -> bool:
        """Return whether the kernel reports no loss, stall or slow transfer to `host` since the last call."""
        if host == self._local_host:
            return True
        try:
            previous, self._connections = self._connections, all_connections(host)
        except OSError:
            return False
        if self._connections and all(each.is_local for each in self._connections):
            # No link lies between them, and the address also matches the traffic of all other local programs.
            self._local_host, self._connections = host, {}
        return not any(_has_suffered(previous.get(key, _UNUSED), after) for key, after in self._connections.items())


def _has_suffered(before: TcpStatistics, after: TcpStatistics) -> bool:
    if after.timeouts or after.retransmissions != before.retransmissions:
        return True
    # The time of a few bytes is that of a round trip or a delayed acknowledgment, and says nothing about speed.
    size = after.acknowledged_bytes - before.acknowledged_bytes
    return size >= SMALL_PROBE_BYTES and is_doubtful(after.network_seconds(before), size)


class TrafficMeter:
    """Adds the recent traffic to slow paths. It measures only while a path is slow."""

    def __init__(self) -> None:
        self._connections: Mapping[TcpConnection, TcpStatistics] = {}
        self._rounds: deque[tuple[float, Counter[tuple[str, str]]]] = deque(maxlen=_ROUNDS)
        self._own_hosts: set[str] = set()

    def with_traffic(self, paths: Mapping[int, PathQuality], hosts: Mapping[int, str]) -> dict[int, PathQuality]:
        """Take the next sample, and return the paths with their traffic. `hosts` has the addresses of their peers."""
        if any(quality.worst_seconds >= SLOW_SECONDS for quality in paths.values()):
            if not self._rounds or time.monotonic() >= self._rounds[-1][0] + _ROUND_SECONDS:
                self._sample()
        else:
            self._connections = {}
            self._rounds.clear()
        measured = {key: self._with_own_traffic(quality, hosts[key]) for key, quality in paths.items()}
        clients = {host for _, moved in self._rounds for host, _ in moved} - {*hosts.values(), *self._own_hosts}
        return with_shared_traffic(measured, self._bytes_per_second(clients) or 0.0)

    def _with_own_traffic(self, quality: PathQuality, host: str) -> PathQuality:
        if quality.worst_seconds < SLOW_SECONDS:
            return quality
        rate = self._bytes_per_second({host})
        if rate is None:  # A slow path may be full, so only a blocked one counts.
            rate = 0.0 if quality.seconds == math.inf else math.inf
        return quality._replace(bytes_per_second=rate)

    def _sample(self) -> None:
        try:
            previous, self._connections = self._connections, all_connections()
        except OSError:
            self._rounds.clear()
            return
        moved: Counter[tuple[str, str]] = Counter()
        for connection, after in self._connections.items():
            before = previous.get(connection)
            moved[connection.host, "sent"] += after.acknowledged_bytes - (before.acknowledged_bytes if before else 0)
            moved[connection.host, "received"] += after.received_bytes - (before.received_bytes if before else 0)
        self._own_hosts |= {connection.host for connection in self._connections if connection.is_local}
        self._rounds.append((time.monotonic(), moved))

    def _bytes_per_second(self, hosts: Collection[str]) -> float | None:
        """Return the total rate of these hosts in the busier direction, or None if it is unknown."""
        if len(self._rounds) < 2:
            return None
        (began, _), *rounds = self._rounds
        total = max(
            sum(moved[host, direction] for _, moved in rounds for host in hosts) for direction in ("sent", "received")
        )
        return total / (rounds[-1][0] - began)
