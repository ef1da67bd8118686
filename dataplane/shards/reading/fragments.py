"""Reads the verified fragments of a blob in batches of segments, from whichever shards can supply them.

Every frame is verified before use, here or by the caller's decryption. A corrupt one counts as missing, and another
shard is read instead. A shard with a bad frame still serves its other frames as a last resort. Slow stores are tried
last. If a store responds later than usual, the read is hedged with other shards and the first k responses are used.
Missing and corrupt shards are reported.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from dataplane.contracts.storage import BlobRecord, RepairReason
from dataplane.erasure.frames import BadFrame, ShardHeader, open_frame, shard_seed, unpack_header
from dataplane.erasure.stripes import FRAME_HEAD_BYTES, SHARD_HEADER_BYTES, StripeLayout
from dataplane.runtime.read_ahead import FIRST_SPAN_SEGMENTS
from dataplane.shards.plan import ReadPlan
from dataplane.telemetry import metrics
from dataplane.transport.base import (
    Extent,
    ReadGroup,
    ShardFailure,
    ShardMissing,
    ShardReadResult,
    ShardTransport,
    ShardUnreadable,
)

logger = logging.getLogger("dataplane.shards.reading.fragments")

OnDamage = Callable[[BlobRecord, int, RepairReason], None]
"""A callback that is invoked for each missing or corrupt shard. It must not raise."""


_LATE_FACTOR = 4
"""The multiple of the usual latency after which a response counts as late."""

BATCH_SEGMENTS = 8
BATCH_BYTES = 8 << 20
"""The limits of a batch, which is a run of segments whose frames take one request per shard."""


class Fragments(dict[int, memoryview]):
    """At least k fragments of one segment, by shard index. `frames` has the same data with its checksums."""

    def __init__(self, frames: Mapping[int, memoryview], *, verified: bool) -> None:
        super().__init__({shard: frame[FRAME_HEAD_BYTES:] for shard, frame in frames.items()})
        self.frames = frames
        self.verified = verified
        """Whether the checksums have been verified, and the frames counted as good."""


def batch_segments(blob: BlobRecord) -> int:
    """Return the number of segments in a full batch. No shard contributes more than the size of four segments."""
    return max(1, min(BATCH_SEGMENTS, 4 * blob.profile.k, BATCH_BYTES // blob.segment_bytes))


@dataclass(frozen=True, slots=True)
class FragmentTimeouts:
    """The timeouts for reading the fragments of a segment."""

    hedge_seconds: float = 1.0
    """The maximum delay before a read is hedged with other shards. It is shorter if most stores are fast."""
    min_hedge_seconds: float = 0.05
    """The minimum delay before hedging, which is enough to read a fragment from a busy drive."""
    give_up_seconds: float = 4.0
    """The time after which the first segment counts as unreadable if no other shards remain.

    A large first batch gets half of it, which leaves the rest for reading that segment alone. Later segments are
    limited only by the stores' own timeouts.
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


@dataclass(slots=True)
class _Batch:
    """The progress of reading consecutive segments."""

    segments: range
    signed: bool
    good: dict[int, list[memoryview]] = field(default_factory=dict)
    """The frames of each shard that has supplied all of them without known damage."""
    requested: set[int] = field(default_factory=set)
    partly_damaged: bool = False
    """Whether a shard was rejected that may still have intact frames."""
    too_slow: bool = False
    """Whether the batch timed out although a single segment may still arrive in time."""

    @property
    def verifies_checksums(self) -> bool:
        return self.signed or len(self.segments) == 1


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
        prefer_data: bool = False,
    ) -> None:
        """Plan the read. `suspect` lists shards known to be damaged, whose intact frames are a last resort.

        With `prefer_data`, data shards on other nodes are chosen over local parity, which would need decoding.
        """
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
        self._plan = ReadPlan(blob.profile, list(self._group_of), {*suspect, *slow}, () if prefer_data else far)
        self._seeds = {index: shard_seed(blob.shards_id, index) for index in self._group_of}
        self._header_seen: set[int] = set()
        self._served = False
        self._give_up_seconds = timeouts.give_up_seconds
        self._buffered: dict[int, Fragments] = {}
        self._late: set[asyncio.Task[Mapping[int, ShardReadResult]]] = set()

    async def close(self) -> None:
        await asyncio.gather(*self._late, return_exceptions=True)
        for group in self._groups:
            group.close()

    async def take(self, segment: int) -> Fragments:
        """Return the fragments of one segment. Raises `TooFewFragmentsError`."""
        return (await self.take_batch(range(segment, segment + 1)))[segment]

    async def take_next(self, segment: int) -> Fragments:
        """Return the same as `take`, but read in batches, for a caller that needs all segments in order.

        The result keeps its whole batch in memory, so drop it before the next call.
        """
        count = batch_segments(self._blob)
        if segment % count == 0:
            self._buffered = await self.take_batch(range(segment, min(segment + count, self._stripes.segments)))
        return self._buffered.pop(segment, None) or await self.take(segment)

    async def take_batch(self, segments: range, *, signed: bool = True) -> dict[int, Fragments]:
        """Return the fragments of consecutive segments, by segment. Raises `TooFewFragmentsError`.

        The result is empty if fewer than k shards are intact throughout or fast enough, but `take` may still succeed.
        Unless `signed` is set, the caller must authenticate the data and call `find_damage` if that fails. The
        checksums of several segments are not verified before then.
        """
        batch = _Batch(segments, signed)
        good, wanted = batch.good, self._plan.wanted()
        while len(self._groups) == 1 and len(wanted) >= self._k - len(good) > 0:
            # With a single drive or peer there is nothing to hedge with, so no task is needed.
            batch.requested.update(wanted)
            found = await self._groups[0].read(wanted, self._extents(segments, wanted), signed=signed)
            self._check_results(batch, found)
            wanted = self._plan.wanted(good, batch.requested)
        if len(good) < self._k and len(self._groups) > 1:
            await self._read_hedged(batch)
        if len(good) < self._k:
            if batch.too_slow or (batch.partly_damaged and (len(segments) > 1 or not signed)):
                return {}
            raise TooFewFragmentsError(min(self._plan.left, self._k - 1))
        self._served = True
        return {
            segment: Fragments({shard: good[shard][i] for shard in good}, verified=batch.verifies_checksums)
            for i, segment in enumerate(segments)
        }

    def find_damage(self, segment: int, fragments: Fragments) -> None:
        """Verify the checksums of a segment that failed authentication, and report the shards that do not match."""
        if fragments.verified:
            return
        for shard, frame in fragments.frames.items():
            try:
                self._verify(shard, segment, frame)
            except BadFrame as error:
                self._plan.mark_suspect(shard)
                self._report_failure(segment, shard, ShardUnreadable(str(error)))
            else:
                metrics.SHARD_FRAMES_GOOD.inc()

    def _verify(self, shard: int, segment: int, frame: memoryview) -> None:
        open_frame(self._seeds[shard], segment, frame, self._stripes.fragment_bytes(segment))

    async def _read_hedged(self, batch: _Batch) -> None:
        """Read shards concurrently, adding others for those that fail or are late, until k of them are verified."""
        good, requested = batch.good, batch.requested
        late_seconds = min(self._timeouts.hedge_seconds, self._late_seconds * len(batch.segments))
        running: dict[asyncio.Task[Mapping[int, ShardReadResult]], list[int]] = {}
        late: set[int] = set()
        loop = asyncio.get_running_loop()
        is_large = len(batch.segments) > FIRST_SPAN_SEGMENTS
        give_up_seconds = self._give_up_seconds / 2 if is_large else self._give_up_seconds
        deadline = None if self._served else loop.time() + give_up_seconds
        try:
            while len(good) < self._k:
                expected = {index for indexes in running.values() for index in indexes} - late
                wanted = self._plan.wanted(expected | good.keys(), requested)
                running |= self._start_reads(batch, wanted)
                requested.update(wanted)
                others = self._plan.wanted(good, requested)
                if len(good) + sum(map(len, running.values())) + len(others) < self._k:
                    return
                wait_seconds = late_seconds if others else _seconds_left(deadline, loop.time())
                done, _ = await asyncio.wait(running, timeout=wait_seconds, return_when=asyncio.FIRST_COMPLETED)
                for task in done:
                    del running[task]
                    self._check_results(batch, task.result())
                if not done:
                    slow = {index for indexes in running.values() for index in indexes} - late
                    self._report_late(batch.segments[0], slow)
                    late |= slow
                    if not others:
                        batch.too_slow, self._give_up_seconds = is_large, give_up_seconds
                        return
        finally:
            for task in running:
                self._late.add(task)
                task.add_done_callback(self._late.discard)
                task.cancel()

    def _start_reads(
        self, batch: _Batch, wanted: Sequence[int]
    ) -> dict[asyncio.Task[Mapping[int, ShardReadResult]], list[int]]:
        shards_of: dict[ReadGroup, list[int]] = {}
        for shard in wanted:
            shards_of.setdefault(self._group_of[shard], []).append(shard)
        extents = self._extents(batch.segments, wanted)
        return {
            asyncio.ensure_future(group.read(shards, extents, signed=batch.signed)): shards
            for group, shards in shards_of.items()
        }

    def _frames_extent(self, segments: range) -> Extent:
        stripes = self._stripes
        length = (len(segments) - 1) * stripes.full_frame_bytes + stripes.frame_bytes(segments[-1])
        return stripes.frame_offset(segments[0]), length

    def _extents(self, segments: range, wanted: Sequence[int]) -> list[Extent]:
        offset, length = self._frames_extent(segments)
        if self._header_seen.issuperset(wanted):
            return [(offset, length)]
        if segments[0] == 0:
            return [(0, SHARD_HEADER_BYTES + length)]
        return [(0, SHARD_HEADER_BYTES), (offset, length)]

    def _check_results(self, batch: _Batch, found: Mapping[int, ShardReadResult]) -> None:
        for shard, each in found.items():
            self._check_result(batch, shard, each)

    def _check_result(self, batch: _Batch, shard: int, found: ShardReadResult) -> None:
        """Verify a shard's response. Add its fragments to the batch, or mark the shard as suspect or failed."""
        partly = isinstance(found, ShardUnreadable)
        if not isinstance(found, ShardFailure):
            try:
                batch.good[shard] = self._frames(batch, shard, found)
            except BadFrame as error:
                found = ShardUnreadable(str(error))
                # An unsigned header may have been damaged in transit, so it does not rule out the file.
                partly = shard in self._header_seen or not batch.signed
            else:
                if batch.verifies_checksums:
                    metrics.SHARD_FRAMES_GOOD.inc(len(batch.segments))
                return
        if partly:
            batch.partly_damaged = True
            self._plan.mark_suspect(shard)
        else:
            self._plan.fail(shard)
        self._report_failure(batch.segments[0], shard, found)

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

    def _frames(self, batch: _Batch, shard: int, found: Sequence[bytes | memoryview]) -> list[memoryview]:
        """Split a shard's response into frames. Raises `BadFrame`."""
        segments, frames = batch.segments, memoryview(found[-1])
        if len(found) == 2 or len(frames) > self._frames_extent(segments)[1]:
            header = unpack_header(found[0][:SHARD_HEADER_BYTES])
            if header != ShardHeader(self._blob.shards_id, shard, self._stripes):
                raise BadFrame(f"the file says it is shard {header.index} of blob {header.blob_id}, or of other sizes")
            self._header_seen.add(shard)
            if len(found) == 1:
                frames = frames[SHARD_HEADER_BYTES:]
        step = self._stripes.full_frame_bytes
        split = [frames[i * step : (i + 1) * step] for i in range(len(segments))]
        if batch.verifies_checksums:
            for segment, frame in zip(segments, split, strict=True):
                self._verify(shard, segment, frame)
        return split


def _seconds_left(until: float | None, now: float) -> float | None:
    return None if until is None else max(0.0, until - now)
