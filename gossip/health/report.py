"""A member's measurements, and their encoding in the extension of its metadata, which older versions pass on.

Values are rounded, and all good values are zero. The metadata of a healthy member therefore never changes.
"""

from __future__ import annotations

import math
import struct
import zlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from gossip.core.metadata import MAX_EXTENSION_BYTES

PROBE_BYTES = 128 << 10
SMALL_PROBE_BYTES = PROBE_BYTES // 4
"""The size that suffices while a path is fast. It still needs several jumbo frames."""
GOOD_SECONDS = 0.025
SLOW_SECONDS = 0.1
"""No probe, flush or scheduling delay below this counts as a fault, however fast the other machines are."""
FULL_BYTES_PER_SECOND = 2.9e6
"""A link that carries this much is full and not impaired. Its load would follow the primary to any other node."""
_PEERS_AT_FULL_RATE = 4

_VERSION = 1
_HEADER = struct.Struct(">BBHBHB")
_PATH = struct.Struct(">IBBB")
MAX_PATHS = (MAX_EXTENSION_BYTES - _HEADER.size) // _PATH.size
_INFINITE = 0x7F
_DISTANT = _HUNG = 0x80
"""Flags in the byte of a level. Version 0.4.0 reads the level of a hung drive as infinite."""
_MIN_BYTES_PER_SECOND = 1 << 14


class PathQuality(NamedTuple):
    """The time that one direction of a link needs for a probe. It is infinite if the probe does not arrive."""

    seconds: float = 0.0
    """The time that several recent probes have needed."""
    worst_seconds: float = 0.0
    bytes_per_second: float = 0.0
    """The traffic that the link has carried meanwhile."""
    is_distant: bool = False
    """Whether the round-trip time alone explains `seconds`."""


class Delay(NamedTuple):
    seconds: float = 0.0
    resource: int = 0
    """A 16-bit hash of the drive or the processors. Nodes that share them have the same value."""
    is_hung: bool = False
    """Whether the drive has stalled for longer than the machine's load explains."""


@dataclass(frozen=True, slots=True)
class HealthReport:
    paths: Mapping[int, PathQuality] = field(default_factory=dict)
    """The paths to other members, by `path_key`. Only the worst `MAX_PATHS` are encoded."""
    flush: Delay | None = None
    """The flush time of the database's drive, or None if the node has no database."""
    scheduling: Delay = field(default_factory=Delay)
    unlisted_seconds: float = 0.0
    """The worst probe on all other paths."""

    @property
    def has_slow_probe(self) -> bool:
        """Whether any recent probe was slow. All members then probe their paths, so that these can be compared."""
        return max([self.unlisted_seconds, *(path.worst_seconds for path in self.paths.values())]) >= SLOW_SECONDS

    def path_to(self, node_id: str) -> PathQuality:
        if (path := self.paths.get(path_key(node_id))) is not None:
            return path
        # Further slow paths have the shared traffic, which the listed ones have too.
        rates = [each.bytes_per_second for each in self.paths.values() if self.unlisted_seconds >= SLOW_SECONDS]
        return PathQuality(worst_seconds=self.unlisted_seconds, bytes_per_second=min(rates, default=0.0))


def probe_interval_factor(peers: int) -> float:
    """Return how much less often each path is probed, so that a node's probe traffic does not grow with the cluster."""
    return max(1.0, peers / _PEERS_AT_FULL_RATE)


def is_doubtful(seconds: float, size: int) -> bool:
    """Return whether a probe of the full size would be nearly slow at the speed of this transfer."""
    return seconds * PROBE_BYTES / size >= SLOW_SECONDS / 2


def path_key(node_id: str) -> int:
    return zlib.crc32(node_id.encode())


def with_shared_traffic(
    paths: Mapping[int, PathQuality], client_bytes_per_second: float = 0.0
) -> dict[int, PathQuality]:
    """Credit each slow path with half the traffic of all of them and the clients, which may share one full uplink.

    The clients may also have a link of their own, so their traffic counts for no more than that of the paths.
    """
    slow = {key: path for key, path in paths.items() if SLOW_SECONDS <= path.seconds < math.inf}
    total = sum(path.bytes_per_second for path in slow.values())
    shared = (total + min(client_bytes_per_second, total)) / 2
    raised = {
        key: path._replace(bytes_per_second=shared) for key, path in slow.items() if path.bytes_per_second < shared
    }
    return {**paths, **raised}


def pack_report(report: HealthReport) -> bytes:
    notable = [(key, path) for key, path in report.paths.items() if path.worst_seconds >= GOOD_SECONDS]
    notable.sort(key=lambda entry: entry[1], reverse=True)
    unlisted = max([report.unlisted_seconds, *(path.worst_seconds for _, path in notable[MAX_PATHS:])])
    drive = report.flush
    flush = (0xFF, 0) if drive is None else (_level(drive.seconds) | _HUNG * drive.is_hung, drive.resource)
    scheduling = _level(report.scheduling.seconds), report.scheduling.resource
    return _HEADER.pack(_VERSION, *flush, *scheduling, _level(unlisted)) + b"".join(
        _PATH.pack(
            key,
            _level(path.seconds) | _DISTANT * path.is_distant,
            _level(path.worst_seconds),
            _level(path.bytes_per_second, _MIN_BYTES_PER_SECOND),
        )
        for key, path in sorted(notable[:MAX_PATHS])
    )


def unpack_report(data: bytes) -> HealthReport | None:
    """Return the report, or None if the member sends none in this version's format."""
    if len(data) < _HEADER.size or data[0] != _VERSION or (len(data) - _HEADER.size) % _PATH.size:
        return None
    _, flush, drive, scheduling, processors, unlisted = _HEADER.unpack_from(data)
    paths = {
        key: PathQuality(
            _value(level & ~_DISTANT), _value(worst), _value(traffic, _MIN_BYTES_PER_SECOND), bool(level & _DISTANT)
        )
        for key, level, worst, traffic in _PATH.iter_unpack(data[_HEADER.size :])
    }
    database = None if flush == 0xFF else Delay(_value(flush & ~_HUNG), drive, bool(flush & _HUNG))
    return HealthReport(paths, database, Delay(_value(scheduling), processors), _value(unlisted))


def _level(value: float, lowest: float = GOOD_SECONDS) -> int:
    """Round down to a logarithmic scale with two steps for each doubling."""
    return 0 if value < lowest else int(min(1 + 2 * math.log2(value / lowest), _INFINITE))


def _value(level: int, lowest: float = GOOD_SECONDS) -> float:
    if level >= _INFINITE:
        return math.inf
    return lowest * math.pow(2, (level - 1) / 2) if level else 0.0
