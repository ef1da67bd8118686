"""Buffers reports of missing or corrupt shards from reads, scrubs and sweeps, and turns them into repair tasks.

Reporting never blocks or fails. Reports are merged by blob in a bounded buffer, and written in batches by an asyncio
task that runs only while the buffer is not empty. The next sweep rediscovers any dropped reports.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections import OrderedDict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol
from uuid import UUID

from dataplane.contracts.storage import RepairReason
from dataplane.erasure.profile import MAX_SHARDS
from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.runtime.sized_cache import SizedCache
from dataplane.telemetry import metrics

logger = logging.getLogger("dataplane.jobs.redundancy.repair_queue")

MAX_BLOBS = 10_000
"""The maximum number of buffered blobs, which take about 4 MiB."""
_REPORT_BYTES = 512
BATCH_BLOBS = 500
BATCH_DELAY_SECONDS = 0.1
"""The time that the first report waits for more, since a read often finds several bad shards in one blob."""
DEDUP_SECONDS = 10.0
"""The time for which duplicate reports are ignored, since a hot object is read many times before its repair."""
RETRY_SECONDS = 2.0
CLOSE_SECONDS = 2.0


@dataclass(frozen=True, slots=True)
class RepairRequest:
    """A request to inspect and rebuild shards of one blob. Lower `priority` values are served first."""

    blob_id: UUID
    shards: Mapping[int, RepairReason]
    priority: int
    """The number of further shards that the blob can lose, according to the reporter."""


class RepairSink(Protocol):
    async def request_repairs(self, requests: Sequence[RepairRequest]) -> None:
        """Store the requests durably, merging them with those already queued."""
        ...


class _Pending:
    __slots__ = ("parity", "shards")

    def __init__(self, parity: int) -> None:
        self.parity = parity
        self.shards: dict[int, RepairReason] = {}


class RepairQueue:
    """The per-process buffer of damage reports. It must be used on the process's event loop."""

    def __init__(
        self,
        sink: RepairSink,
        *,
        max_blobs: int = MAX_BLOBS,
        gather_seconds: float = BATCH_DELAY_SECONDS,
        dedup_seconds: float = DEDUP_SECONDS,
        retry_seconds: float = RETRY_SECONDS,
        clock: Clock = SYSTEM_CLOCK,
    ) -> None:
        """Create the buffer. Sweeps visit each shard once, so they set `dedup_seconds` to 0."""
        self._sink = sink
        self._max_blobs = max_blobs
        self._gather_seconds = gather_seconds
        self._dedup_seconds = dedup_seconds
        self._retry_seconds = retry_seconds
        self._clock = clock
        self._pending: OrderedDict[UUID, _Pending] = OrderedDict()
        self._reported: SizedCache[float] = SizedCache(max_blobs * _REPORT_BYTES)
        self._sending = asyncio.Lock()
        self._sender: asyncio.Task[None] | None = None
        self._closed = False

    @property
    def waiting(self) -> int:
        """The number of blobs whose reports have not been written yet."""
        return len(self._pending)

    def report(self, blob_id: UUID, index: int, reason: RepairReason, *, parity: int = 0) -> None:
        """Report a missing or corrupt shard. `parity` is the number of losses that the blob's profile tolerates."""
        if self._recently_reported(blob_id, index):
            return
        known = self._pending.get(blob_id)
        if known is None:
            if self._closed or len(self._pending) >= self._max_blobs:
                metrics.REPAIR_REPORTS_DROPPED.inc()
                return
            known = self._pending[blob_id] = _Pending(parity)
        known.shards[index] = reason
        self._record_report(blob_id, index)
        metrics.REPAIR_REPORTS.labels(reason.value).inc()
        if self._sender is None:
            self._sender = asyncio.get_running_loop().create_task(self._send_all(), name="repair reports")

    async def flush(self) -> None:
        """Write all buffered reports durably. If the sink fails, its error propagates and the reports stay buffered."""
        async with self._sending:
            for _ in range(-(-len(self._pending) // BATCH_BLOBS)):
                await self._send_batch()

    async def close(self) -> None:
        """Flush with a short timeout and close the buffer. A sweep rediscovers any reports that were not written."""
        self._closed = True
        if self._sender is not None:
            self._sender.cancel()
            await asyncio.wait([self._sender])
        try:
            async with asyncio.timeout(CLOSE_SECONDS):
                await self.flush()
        except Exception as error:
            logger.warning("Dropped reports of damaged shards", extra={"blobs": self.waiting, "reason": str(error)})

    async def _send_all(self) -> None:
        try:
            wait_seconds = self._gather_seconds
            while self._pending:
                await asyncio.sleep(wait_seconds)
                try:
                    await self.flush()
                    wait_seconds = self._gather_seconds
                except Exception as error:
                    wait_seconds = self._retry_seconds
                    extra = {"blobs": self.waiting, "reason": str(error)}
                    logger.warning("Cannot queue damaged shards for repair; retrying", extra=extra)
        finally:
            self._sender = None

    async def _send_batch(self) -> None:
        batch = [self._pending.popitem(last=False) for _ in range(min(BATCH_BLOBS, len(self._pending)))]
        if not batch:
            return
        requests = [RepairRequest(blob_id, each.shards, self._spares(blob_id, each)) for blob_id, each in batch]
        try:
            await self._sink.request_repairs(requests)
        except BaseException:
            self._requeue(batch)
            raise

    def _spares(self, blob_id: UUID, reported: _Pending) -> int:
        """Return how many more shards the blob can lose, counting both buffered and recent reports."""
        lost = sum(index in reported.shards or self._recently_reported(blob_id, index) for index in range(MAX_SHARDS))
        return max(0, reported.parity - lost)

    def _requeue(self, batch: Sequence[tuple[UUID, _Pending]]) -> None:
        for blob_id, each in reversed(batch):
            with contextlib.suppress(KeyError):
                each.shards |= self._pending.pop(blob_id).shards
            self._pending[blob_id] = each
            self._pending.move_to_end(blob_id, last=False)

    def _recently_reported(self, blob_id: UUID, index: int) -> bool:
        until = self._reported.get((blob_id, index))
        return until is not None and self._clock.monotonic() < until

    def _record_report(self, blob_id: UUID, index: int) -> None:
        if self._dedup_seconds <= 0:
            return
        self._reported.put((blob_id, index), self._clock.monotonic() + self._dedup_seconds)
