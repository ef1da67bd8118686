"""Reads the verified fragments of a blob segment by segment, from whichever shards can supply them.

Every frame is verified before use. A corrupt one counts as missing, and another shard is read instead. A shard with a
bad frame still serves its other frames as a last resort. Slow stores are tried last. If a store responds later than
usual, the read is hedged with other shards and the first k responses are used. Missing and corrupt shards are reported.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass

from dataplane.contracts.storage import BlobRecord, RepairReason
from dataplane.erasure.stripes import SHARD_HEADER_BYTES, StripeLayout
from dataplane.shards.frames import BadFrame, ShardHeader, open_frame, shard_seed, unpack_header
from dataplane.shards.plan import ReadPlan
from dataplane.telemetry import metrics
from dataplane.transport.base import (
    ReadGroup,
    ShardFailure,
    ShardMissing,
    ShardReadResult,
    ShardTransport,
    ShardUnreadable,
)

logger = logging.getLogger(__name__)

OnDamage = Callable[[BlobRecord, int, RepairReason], None]
"""A callback that is invoked for each missing or corrupt shard. It must not raise."""


_LATE_FACTOR = 4
"""The multiple of the usual latency after which a response counts as late."""


@dataclass(frozen=True, slots=True)
class FragmentTimeouts:
    """The timeouts for reading the fragments of a segment."""

    hedge_seconds: float = 1.0
    """The maximum delay before a read is hedged with other shards. It is shorter if most stores are fast."""
    min_hedge_seconds: float = 0.05
    """The minimum delay before hedging, which is enough to read a fragment from a busy drive."""
    give_up_seconds: float = 4.0
    """The time after which the first segment counts as unreadable if no other shards remain.

    Later segments are limited only by the stores' own timeouts.
    """

    def hedge_delay(self, usual_seconds: Iterable[float]) -> float:
        """Return the hedging delay, given each store's usual latency.

        It uses the median, so that one slow store does not raise the threshold.
        """
        ordered = sorted(usual_seconds)
        middle = ordered[(len(ordered) - 1) // 2] if ordered else 0.0
        return min(self.hedge_seconds, max(self.min_hedge_seconds, _LATE_FACTOR * middle))


class TooFewFragmentsError(Exception):
    """Fewer than k reachable shards of the blob have an intact fragment of the segment."""

    def __init__(self, left: int) -> None:
        super().__init__(f"{left} shards are left")
        self.left = left


class FragmentReader:
    """Reads the fragments of one blob and tracks the health of its open shards. It must be closed."""

    def __init__(
        self,
        transport: ShardTransport,
        blob: BlobRecord,
        *,
        timeouts: FragmentTimeouts,
        on_damage: OnDamage | None = None,
        suspect: Iterable[int] = (),
    ) -> None:
        """Plan the read. `suspect` lists shards known to be damaged, whose intact frames are a last resort."""
        self._blob = blob
        self._k = blob.profile.k
        self._stripes = StripeLayout.of(blob)
        self._timeouts = timeouts
        self._on_damage = on_damage
        self._groups = transport.read_groups(blob.shards_id, dict(enumerate(blob.stores)))
        self._group_of: dict[int, ReadGroup] = {index: group for group in self._groups for index in group.indexes}
        usual = [group.latency_seconds for group in self._groups]
        self._late_seconds = timeouts.hedge_delay(usual)
        slow = [
            index
            for group, seconds in zip(self._groups, usual, strict=True)
            if group.suspect or seconds > self._late_seconds
            for index in group.indexes
        ]
        far = {index for group in self._groups if not group.near for index in group.indexes}
        self._plan = ReadPlan(blob.profile, list(self._group_of), {*suspect, *slow}, far)
        self._seeds = {index: shard_seed(blob.shards_id, index) for index in self._group_of}
        self._header_seen: set[int] = set()
        self._served = False
        self._late: set[asyncio.Task[Mapping[int, ShardReadResult]]] = set()

    async def close(self) -> None:
        await asyncio.gather(*self._late, return_exceptions=True)
        for group in self._groups:
            group.close()

    async def take(self, segment: int) -> dict[int, memoryview]:
        """Return k verified fragments of a segment, by shard index. Raises `TooFewFragmentsError`."""
        good: dict[int, memoryview] = {}
        requested: set[int] = set()
        wanted = self._plan.wanted()
        while len(self._groups) == 1 and len(wanted) >= self._k - len(good) > 0:
            # With a single drive or peer there is nothing to hedge with, so no task is needed.
            requested.update(wanted)
            self._check_results(segment, await self._groups[0].read(wanted, self._extents(segment, wanted)), good)
            wanted = self._plan.wanted(good, requested)
        if len(good) < self._k and len(self._groups) > 1:
            await self._read_hedged(segment, good, requested)
        if len(good) < self._k:
            raise TooFewFragmentsError(min(self._plan.left, self._k - 1))
        self._served = True
        return good

    async def _read_hedged(self, segment: int, good: dict[int, memoryview], requested: set[int]) -> None:
        """Read shards concurrently, adding others for those that fail or are late, until k fragments are verified."""
        running: dict[asyncio.Task[Mapping[int, ShardReadResult]], list[int]] = {}
        late: set[int] = set()
        loop = asyncio.get_running_loop()
        deadline = None if self._served else loop.time() + self._timeouts.give_up_seconds
        try:
            while len(good) < self._k:
                expected = {index for indexes in running.values() for index in indexes} - late
                wanted = self._plan.wanted(expected | good.keys(), requested)
                running |= self._start_reads(segment, wanted)
                requested.update(wanted)
                others = self._plan.wanted(good, requested)
                if len(good) + sum(map(len, running.values())) + len(others) < self._k:
                    return
                wait_seconds = self._late_seconds if others else _seconds_left(deadline, loop.time())
                done, _ = await asyncio.wait(running, timeout=wait_seconds, return_when=asyncio.FIRST_COMPLETED)
                for task in done:
                    del running[task]
                    self._check_results(segment, task.result(), good)
                if not done:
                    slow = {index for indexes in running.values() for index in indexes} - late
                    self._report_late(segment, slow)
                    late |= slow
                    if not others:
                        return
        finally:
            for task in running:
                self._late.add(task)
                task.add_done_callback(self._late.discard)
                task.cancel()

    def _start_reads(
        self, segment: int, wanted: Sequence[int]
    ) -> dict[asyncio.Task[Mapping[int, ShardReadResult]], list[int]]:
        shards_of: dict[ReadGroup, list[int]] = {}
        for shard in wanted:
            shards_of.setdefault(self._group_of[shard], []).append(shard)
        extents = self._extents(segment, wanted)
        return {asyncio.ensure_future(group.read(shards, extents)): shards for group, shards in shards_of.items()}

    def _extents(self, segment: int, wanted: Sequence[int]) -> list[tuple[int, int]]:
        offset, length = self._stripes.frame_offset(segment), self._stripes.frame_bytes(segment)
        if self._header_seen.issuperset(wanted):
            return [(offset, length)]
        if segment == 0:
            return [(0, SHARD_HEADER_BYTES + length)]
        return [(0, SHARD_HEADER_BYTES), (offset, length)]

    def _check_results(self, segment: int, found: Mapping[int, ShardReadResult], good: dict[int, memoryview]) -> None:
        for shard, each in found.items():
            self._check_result(segment, shard, each, good)

    def _check_result(self, segment: int, shard: int, found: ShardReadResult, good: dict[int, memoryview]) -> None:
        """Verify a shard's response. Add its fragment to `good`, or mark the shard as suspect or failed."""
        partly = isinstance(found, ShardUnreadable)
        if not isinstance(found, ShardFailure):
            try:
                good[shard] = self._verified(segment, shard, found)
            except BadFrame as error:
                found = ShardUnreadable(str(error))
                partly = shard in self._header_seen
            else:
                metrics.SHARD_FRAMES_GOOD.inc()
                return
        if partly:
            self._plan.mark_suspect(shard)
        else:
            self._plan.fail(shard)
        self._report_failure(segment, shard, found)

    def _report_failure(self, segment: int, shard: int, failure: ShardFailure) -> None:
        reason: RepairReason | None = None
        if isinstance(failure, ShardMissing):
            metrics.SHARD_FRAMES_MISSING.inc()
            reason = RepairReason.MISSING
        elif isinstance(failure, ShardUnreadable):
            metrics.SHARD_FRAMES_CORRUPT.inc()
            reason = RepairReason.CORRUPT
        else:
            # An unavailable store does not imply that its shards are damaged.
            metrics.SHARD_FRAMES_FAILED.inc()
        extra = {"blob": str(self._blob.id), "shard": shard, "segment": segment, "reason": str(failure)}
        logger.warning("Shard read failed", extra=extra)
        if reason is not None and self._on_damage is not None:
            self._on_damage(self._blob, shard, reason)

    def _report_late(self, segment: int, shards: Iterable[int]) -> None:
        level = logging.DEBUG if self._late_seconds < self._timeouts.hedge_seconds else logging.WARNING
        for shard in shards:
            self._plan.mark_suspect(shard)
            metrics.SHARD_FRAMES_LATE.inc()
            extra = {"blob": str(self._blob.id), "shard": shard, "segment": segment}
            logger.log(level, "Slow shard read; hedging with other shards", extra=extra)

    def _verified(self, segment: int, shard: int, found: Sequence[bytes | memoryview]) -> memoryview:
        frame = memoryview(found[-1])
        if len(found) == 2 or len(frame) > self._stripes.frame_bytes(segment):
            header = unpack_header(found[0][:SHARD_HEADER_BYTES])
            if header != ShardHeader(self._blob.shards_id, shard, self._stripes):
                raise BadFrame(f"the file says it is shard {header.index} of blob {header.blob_id}, or of other sizes")
            self._header_seen.add(shard)
            if len(found) == 1:
                frame = frame[SHARD_HEADER_BYTES:]
        return open_frame(self._seeds[shard], segment, frame, self._stripes.fragment_bytes(segment))


def _seconds_left(until: float | None, now: float) -> float | None:
    return None if until is None else max(0.0, until - now)
