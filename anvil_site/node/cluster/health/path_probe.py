"""Measures the path to one peer by sending it requests of many packets, which fail where heartbeats still pass.

Real requests cannot judge a path: their duration also depends on size, drives and load, and an avoided path has none.
While nothing suggests a fault, much smaller checks replace the probes. A check that is slow only calls for a probe.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import select
import socket
import time
from collections import deque
from collections.abc import Callable, Sequence
from typing import NamedTuple

from anvil_site.node.cluster.health.tcp_statistics import TcpStatistics, read_statistics
from anvil_site.node.cluster.health.traffic import PeerTraffic
from dataplane.contracts.storage import Peer
from dataplane.tasks.waiting import cancel_and_wait
from dataplane.transport.peers.client_streams import PeerStream
from dataplane.transport.peers.link import PeerFailed, PeerLink, PeerSession
from dataplane.transport.peers.messages import LENGTHS
from gossip.health.report import (
    FULL_BYTES_PER_SECOND,
    GOOD_SECONDS,
    PROBE_BYTES,
    SLOW_SECONDS,
    SMALL_PROBE_BYTES,
    PathQuality,
    is_doubtful,
    probe_interval_factor,
)

_TIMEOUT_SECONDS = 0.8
_TIMEOUT_ROUND_TRIPS = 6
_HANDSHAKE_SECONDS = 3.0
_START_SECONDS = 300.0
"""The time for which a new member may refuse connections, because it gossips before its workers listen."""
_WINDOW = 10
_REPEATS = 3
"""The number of slow probes in the window, or of timeouts in a row, that make a path slow."""
_LOSSY_REPEATS = 6
"""The number of probes with heavy loss that make a path slow. It is high, because a burst of loss is no fault."""
_LOSS_SECONDS = 0.2
"""Linux's shortest retransmission timeout. TCP repairs a probe at once, but a lost small message waits this long."""
_FULL_SECONDS = 20.0
"""The time for which a link still counts as full. It exceeds the time in which the window's probes are replaced."""
_ENDED_BYTES_PER_SECOND = FULL_BYTES_PER_SECOND / 4
"""The traffic below which the load of a full link has ended, and no longer explains a slow probe."""
_DISTANT_ROUND_TRIPS = 5
"""TCP's slow start needs four round trips for a probe."""


class _Sample(NamedTuple):
    seconds: float
    is_distant: bool = False
    timeouts: int = 0
    """The number of timeouts for which an unanswered probe has waited."""
    is_lossy: bool = False


_NOT_CONNECTED = _Sample(math.inf, timeouts=1)


class PathProbe:
    def __init__(self, session: PeerSession, peer: Peer, on_late: Callable[[], None] = lambda: None) -> None:
        """`on_late` is called as soon as a probe or check is slow, which may be long before its end."""
        self.peer = peer
        self._on_late = on_late
        self.host = ""
        """The peer's IP address, once a connection has succeeded."""
        self._link = PeerLink(session, peer, lambda *_: None)
        self._stream: PeerStream | None = None
        self._samples = deque([_Sample(0.0)] * _WINDOW, maxlen=_WINDOW)
        self._is_doubtful = False
        self._is_late = False
        """Whether the probe or check in progress is slow already. The other nodes need not wait for its end."""
        self._traffic = PeerTraffic()
        self._round_trip_seconds = 0.0
        self._full_until = 0.0
        self._has_load = False
        self._timeouts = 0
        self._timeout_seconds = _TIMEOUT_SECONDS
        self._created_at = time.monotonic()

    @property
    def quality(self) -> PathQuality:
        repeated = self._samples[-1] if self._timeouts >= _REPEATS else sorted(self._samples)[-_REPEATS]
        is_lossy = self._lossy_probes >= _LOSSY_REPEATS
        seconds = max(repeated.seconds, _LOSS_SECONDS if is_lossy else 0.0)
        worst_seconds = max(max(each.seconds, _LOSS_SECONDS if each.is_lossy else 0.0) for each in self._samples)
        worst_seconds = max(worst_seconds, SLOW_SECONDS if self._is_late else 0.0)
        return PathQuality(seconds, worst_seconds, is_distant=repeated.is_distant and not is_lossy)

    @property
    def _lossy_probes(self) -> int:
        return sum(each.is_lossy for each in self._samples)

    @property
    def is_changing(self) -> bool:
        """Whether recent probes disagree, so that the next ones should follow quickly."""
        if self.is_full:
            return False
        best, worst = min(self._samples).seconds, max(self._samples).seconds
        is_partly_lossy = 0 < self._lossy_probes < _WINDOW
        return self._is_doubtful or is_partly_lossy or (worst >= SLOW_SECONDS and worst > 2 * best)

    @property
    def is_full(self) -> bool:
        return self._has_load and time.monotonic() < self._full_until

    def remember_fullness(self, quality: PathQuality, peers: int) -> PathQuality:
        """Return the quality with the traffic of a full link, until the probes that this traffic delayed have expired.

        A dip in the load would otherwise look like a fault. When the load ends, those probes are forgotten at once,
        because they would hide a new fault of this link or another. `quality` includes the present traffic.
        """
        if quality.seconds == math.inf:
            self._full_until = 0.0
        elif self.is_full and quality.bytes_per_second < _ENDED_BYTES_PER_SECOND:
            self._has_load = False
            self._forget_samples(keep=_REPEATS - 1)  # These followed the load, and are too few for a verdict.
            return self.quality
        elif self.is_full or quality.seconds >= SLOW_SECONDS:
            needed = FULL_BYTES_PER_SECOND / (2 if time.monotonic() < self._full_until else 1)
            if needed <= quality.bytes_per_second < math.inf:
                self._has_load = True
                self._full_until = time.monotonic() + _FULL_SECONDS * probe_interval_factor(peers)
        # Reports round down, so the threshold itself would not count.
        return quality._replace(bytes_per_second=2 * FULL_BYTES_PER_SECOND) if self.is_full else quality

    def close(self) -> None:
        if self._stream is not None:
            self._stream.abort()
        self._stream = None

    async def check(self, size: int) -> bool:
        """Send only `size` bytes if the path has been good. Return False if it needs a probe instead, or as well."""
        stream = self._open_stream
        is_good = self._samples[-1].seconds < GOOD_SECONDS and self.quality.worst_seconds < SLOW_SECONDS
        if stream is None or self._is_doubtful or not is_good or not self._traffic.has_flowed_well(self.host):
            return False
        try:
            sample = await self._send(stream, size)
        except PeerFailed, OSError:
            self.close()
            return False
        # The peer's kernel may delay the acknowledgment of a single packet, so only a larger check shows the speed.
        allowed_seconds = self._round_trip_seconds + SLOW_SECONDS * size / PROBE_BYTES if size else GOOD_SECONDS
        if not sample.timeouts and (sample.is_lossy or sample.seconds >= min(allowed_seconds, GOOD_SECONDS)):
            return False
        self._record(sample)
        return True

    async def measure(self, *, thoroughly: bool, also_needs: Sequence[tuple[str, int]] = ()) -> None:
        """Send one probe. A peer whose kernel receives it has a good path, even if no process answers.

        `also_needs` has the addresses of another service of the peer. The path is blocked unless one of them accepts.
        """
        is_large = thoroughly or self._is_doubtful or self._samples[-1].seconds >= GOOD_SECONDS
        size, self._is_doubtful = PROBE_BYTES if is_large else SMALL_PROBE_BYTES, False
        try:
            if also_needs and not await self._accepts_any(also_needs):
                self.close()
                stream = None
            else:
                stream = await self._connect()
            sample = _NOT_CONNECTED if stream is None else await self._send(stream, size)
        except PeerFailed, OSError:
            self.close()
            self._is_late = False
            return
        self._is_doubtful = not is_large and is_doubtful(sample.seconds, size)
        self._record(sample)

    def _record(self, sample: _Sample) -> None:
        self._is_late = False
        self._samples.append(sample)
        self._timeouts = self._timeouts + sample.timeouts if sample.timeouts else 0

    def _forget_samples(self, keep: int = 0) -> None:
        self._samples.extend([*[_Sample(0.0)] * _WINDOW, *list(self._samples)[_WINDOW - keep :]])
        self._timeouts = 0

    @property
    def _open_stream(self) -> PeerStream | None:
        return self._stream if self._stream is not None and self._stream.open and not self._link.is_draining else None

    async def _connect(self) -> PeerStream | None:
        """Return the connection, or None if the network prevents one. Raises `PeerFailed` or OSError otherwise."""
        if (stream := self._open_stream) is not None:
            return stream
        self.close()
        if not await self._accepts_any(self.peer.addresses):
            return None
        if self._samples[-1] is self._samples[-2] is _NOT_CONNECTED:
            # The outage has ended. A peer that has restarted must not count as blocked until its workers answer.
            self._forget_samples()
        async with asyncio.timeout(_HANDSHAKE_SECONDS), self._link.patience(LENGTHS):
            conversation = await self._link.start_conversation(LENGTHS, {"names": []}, (), None)
        self._stream = conversation.stream
        return self._stream

    async def _accepts_any(self, addresses: Sequence[tuple[str, int]]) -> bool:
        attempts = [*addresses] * _REPEATS  # One lost packet must not count as a blocked path.
        return any(await asyncio.gather(*(self._accepts(host, port) for host, port in attempts)))

    async def _accepts(self, host: str, port: int) -> bool:
        """Return whether the peer's kernel accepts a connection, even if this process is too late to see it in time."""
        try:
            found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
        except socket.gaierror:  # Only names need the resolver's threads, which may all be waiting for the database.
            found = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
        for family, kind, _, _, address in found:
            with socket.socket(family, kind) as connection:
                connection.setblocking(False)
                connection.connect_ex(address)
                poll, deadline = select.poll(), time.monotonic() + self._timeout_seconds
                poll.register(connection, select.POLLOUT)
                while not poll.poll(0) and time.monotonic() < deadline:  # noqa: ASYNC110 - the kernel's state decides
                    await asyncio.sleep(GOOD_SECONDS)
                with contextlib.suppress(OSError):
                    connection.getpeername()
                    return True
                is_starting = not self.host and time.monotonic() - self._created_at < _START_SECONDS
                if poll.poll(0) and is_starting:
                    return True  # The handshake fails next, which is not held against the path.
                await asyncio.sleep(deadline - time.monotonic())  # A refusal must last as long as a timeout to count.
        return False

    async def _send(self, stream: PeerStream, size: int) -> _Sample:
        if stream.transport is None or not stream.open:
            raise ConnectionResetError
        original = stream.transport.get_extra_info("socket")
        with socket.fromfd(original.fileno(), original.family, socket.SOCK_STREAM) as connection:
            self.host, before = connection.getpeername()[0], read_statistics(connection)
            self._round_trip_seconds = round_trip_seconds = before.min_round_trip_microseconds / 1e6
            self._timeout_seconds = max(_TIMEOUT_SECONDS, _TIMEOUT_ROUND_TRIPS * round_trip_seconds)
            request = asyncio.create_task(stream.request(LENGTHS, {"names": []}, [bytes(size)]))
            try:
                after = await self._wait(request, connection, before)
                is_answered = request.done() and request.exception() is None
            finally:
                await cancel_and_wait(request)
        seconds = after.network_seconds(before)
        if not is_answered:
            self.close()
            if seconds < self._timeout_seconds:
                raise PeerFailed("the peer has not answered, but the network is not the reason")
            share = (after.acknowledged_bytes - before.acknowledged_bytes) / max(size, SMALL_PROBE_BYTES)
            timeouts = int(seconds / self._timeout_seconds)
            return _Sample(seconds / min(share, 1.0) if share > 1 / 32 else math.inf, timeouts=timeouts)
        is_lossless = after.retransmissions == before.retransmissions
        is_distant = is_lossless and SLOW_SECONDS <= seconds <= _DISTANT_ROUND_TRIPS * round_trip_seconds
        if is_lossless and seconds >= SLOW_SECONDS and not is_distant:
            self.close()  # A connection remembers its shortest round trip for minutes.
        return _Sample(seconds, is_distant, is_lossy=after.has_heavy_loss(before))

    async def _wait(
        self, request: asyncio.Task[object], connection: socket.socket, before: TcpStatistics
    ) -> TcpStatistics:
        """Wait for the response, or until the network has taken too long, and return the new statistics."""
        deadline = time.monotonic() + (_REPEATS + 1) * self._timeout_seconds
        while True:
            await asyncio.wait([request], timeout=SLOW_SECONDS)
            after = read_statistics(connection)
            seconds = after.network_seconds(before)
            if seconds >= SLOW_SECONDS and not self._is_late:
                self._is_late = True
                self._on_late()
            if request.done() or seconds >= _REPEATS * self._timeout_seconds or time.monotonic() >= deadline:
                return after
