"""Inspects every shard of a blob and rebuilds those that are missing, corrupt or on a leaving store.

Damage reports are not trusted. Reported shards are read in full, the others get a quick check, and rebuilt shards are
verified. A moved shard is durable before the row refers to it, and the old file is deleted afterwards. A file that
could be the last copy is never removed. The task is idempotent and skips deleted blobs.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Protocol
from uuid import UUID

from anvil.s3.backoff import Backoff
from dataplane.contracts.storage import BlobRecord, RepairReason, StoreCondition
from dataplane.erasure.stripes import StripeLayout
from dataplane.jobs.redundancy.repair_batch import BatchRepair
from dataplane.jobs.redundancy.repair_plan import RepairFailureReason, RepairPlan, plan_repair
from dataplane.jobs.redundancy.repair_throttle import RepairThrottle
from dataplane.runtime.failpoints import hit
from dataplane.shards.maintenance.inspect import ShardFinding, ShardState, inspect_shard
from dataplane.shards.maintenance.rebuild import rebuild_shards
from dataplane.shards.reading.fragments import FragmentsTimedOutError, TooFewFragmentsError
from dataplane.tasks.registry import FailedWithPriority, TaskDefinition, TaskPayload
from dataplane.tasks.rules import RetryPolicy
from dataplane.telemetry import metrics
from dataplane.transport.base import ShardTransport, StoreFull

logger = logging.getLogger("dataplane.jobs.redundancy.repair_blob")

KIND = "RepairBlob"

CONCURRENCY = 4
"""The number of concurrent repairs. Small blobs mostly wait for syncs, and the throttle limits the bandwidth."""

MAX_ROUNDS = 4
"""The maximum number of rounds per attempt. A round is repeated if it finds new damage or loses a race for the row."""

TIMEOUT_SECONDS = 3600.0
SLOWEST_BLOB_BYTES = 20 << 30
"""The total I/O needed to read, write and verify the largest possible part."""


class RepairTable(Protocol):
    """The blob queries used by repair, implemented by `dataplane.metadata.redundancy.repair_rows`."""

    async def live_blob(self, blob_id: UUID) -> BlobRecord | None: ...

    async def move_shards(self, blob: BlobRecord, stores: Sequence[int]) -> bool: ...


class RepairIncomplete(FailedWithPriority):
    """Some shards could not be repaired, so the task will be retried.

    The message lists the shards and reasons. The priority is the number of further shards that the blob can lose, which
    the original report may have overestimated.
    """


class RepairHandler:
    """The per-process handler for repair tasks.

    `conditions` returns the current state of the region's stores. `wanted` enables repairs and can be changed at any
    time.
    """

    def __init__(
        self,
        rows: RepairTable,
        transport: ShardTransport,
        conditions: Callable[[], Mapping[int, StoreCondition]],
        throttle: RepairThrottle,
        *,
        bytes_per_second: float,
        on_missing: Callable[[int], None] = lambda _store: None,
        batches: BatchRepair | None = None,
    ) -> None:
        """Create the handler. `on_missing` is called with the number of each store that has lost a shard."""
        self._on_missing = on_missing
        self._batches = batches
        self.rows = rows
        self.transport = transport
        self.conditions = conditions
        self.throttle = throttle
        self.wanted = True
        self._timeout_seconds = max(TIMEOUT_SECONDS, CONCURRENCY * SLOWEST_BLOB_BYTES / bytes_per_second)

    def task_kind(self) -> TaskDefinition:
        # Retry forever, because giving up would leave the object degraded and a store may return much later.
        return TaskDefinition(
            KIND,
            self.run,
            retry=RetryPolicy(Backoff(first_seconds=2.0, factor=2.0, max_seconds=600.0), max_attempts=None),
            concurrency=CONCURRENCY,
            longest_seconds=self._timeout_seconds,
            wanted=lambda: self.wanted,
        )

    async def run(self, payload: TaskPayload) -> None:
        """Repair the blob in the payload {"blob_id": ..., "shards": {"<index>": "<reason>"}}.

        Raises `RepairIncomplete` if any shard remains unrepaired.
        """
        blob_id, suspects = UUID(payload["blob_id"]), _suspect_shards(payload.get("shards"))
        unwritten = _unwritten(payload.get("shards"))
        has_rebuilt_losses = False
        for _ in range(MAX_ROUNDS):
            blob = await self.rows.live_blob(blob_id)
            if blob is None:
                return
            one_round = _RepairRound(self, blob, suspects)
            try:
                await one_round.run()
            finally:
                for index in one_round.missing - unwritten:
                    self._on_missing(blob.stores[index])
            has_rebuilt_losses |= one_round.has_rebuilt_losses
            if not one_round.again:
                if self._batches is not None and self.wanted and has_rebuilt_losses:
                    await self._batches.run_beside(blob, is_urgent=one_round.is_urgent)
                one_round.finish()
                return
            suspects = suspects | one_round.met
        raise RepairIncomplete("the blob changed, or showed new damage, at every attempt")


class _RepairRound:
    """One cycle of inspecting a blob and rebuilding its shards."""

    def __init__(self, owner: RepairHandler, blob: BlobRecord, suspects: frozenset[int]) -> None:
        self._owner = owner
        self._blob = blob
        self._suspects = suspects
        self._plan = RepairPlan()
        self._found: dict[int, ShardFinding] = {}
        self.met: set[int] = set()
        """The shards found to be damaged while they were read to rebuild others."""
        self.again = False
        self.is_urgent = False
        """Whether the blob has lost shards and cannot lose another."""

    @property
    def missing(self) -> set[int]:
        """The shards that are absent from a store that is responding."""
        return {index for index, finding in self._found.items() if finding.state is ShardState.MISSING}

    @property
    def has_rebuilt_losses(self) -> bool:
        """Whether the round has rebuilt a shard that was lost, as opposed to moving an intact one or doing nothing."""
        rebuilt = self._plan.targets(self._blob).keys() - self._plan.unmet.keys()
        return any(self._found[index].state is not ShardState.GOOD for index in rebuilt)

    async def run(self) -> None:
        await self._inspect()
        owner, blob = self._owner, self._blob
        states = {index: finding.state for index, finding in self._found.items()}
        self.is_urgent = list(states.values()).count(ShardState.GOOD) <= blob.profile.k < len(states)
        # Bypass the cache, so that a drive that was just replaced receives its missing shard itself.
        writable = await owner.transport.writable(StripeLayout.of(blob).shard_bytes, fresh=True)
        self._plan = plan_repair(blob, states, owner.conditions(), writable, owner.transport.policy)
        targets = self._plan.targets(blob)
        if targets:
            await self._rebuild(targets)
        self.again = self.again or bool(self.met - self._suspects)

    def finish(self) -> None:
        """Raise `RepairIncomplete` if any shard remains unrepaired."""
        unmet = self._plan.unmet
        if not unmet:
            return
        for reason, count in Counter(unmet.values()).items():
            metrics.REPAIR_FAILURES.labels(reason.value).inc(count)
        described = ", ".join(
            f"shard {index} on store {self._blob.stores[index]} is {self._found[index].state}: {reason}"
            for index, reason in sorted(unmet.items())
        )
        good = sum(finding.state is ShardState.GOOD for finding in self._found.values())
        lost = sum(self._found[index].state is not ShardState.GOOD for index in unmet)
        spares = self._blob.profile.m - lost
        raise RepairIncomplete(
            f"{good} good shards of {self._blob.profile} were found; {described}",
            # Blobs that cannot be rebuilt now must not take priority over those that can.
            priority=spares if spares >= 0 else None,
        )

    async def _pace(self, count: int) -> None:
        await self._owner.throttle.pace(count, is_urgent=self.is_urgent)

    async def _inspect(self) -> None:
        async def inspect_one(index: int) -> None:
            self._found[index] = await inspect_shard(
                self._owner.transport,
                self._blob,
                index,
                full=index in self._suspects,
                pace=self._pace,
            )

        async with asyncio.TaskGroup() as group:
            for index in range(len(self._blob.stores)):
                group.create_task(inspect_one(index))

    async def _rebuild(self, targets: Mapping[int, int]) -> None:
        bad = [index for index, finding in self._found.items() if finding.state is not ShardState.GOOD]
        try:
            rebuilt = await rebuild_shards(
                self._owner.transport,
                self._blob,
                targets,
                bad=bad,
                pace=self._pace,
                on_damage=lambda _blob, index, _reason: self.met.add(index),
            )
        except FragmentsTimedOutError:
            self._plan.unmet |= dict.fromkeys(targets, RepairFailureReason.STORE_FAILED)
            return
        except TooFewFragmentsError:
            self._plan.unmet |= dict.fromkeys(targets, RepairFailureReason.TOO_FEW_GOOD)
            return
        metrics.REPAIR_READ_BYTES.inc(rebuilt.bytes_read)
        metrics.REPAIR_WRITTEN_BYTES.inc(rebuilt.bytes_written)
        hit("jobs.repair_published")
        for index, failure in rebuilt.failures.items():
            full = isinstance(failure, StoreFull)
            self._plan.unmet[index] = RepairFailureReason.NO_ROOM if full else RepairFailureReason.STORE_FAILED
        await self._verify({index: number for index, number in targets.items() if index not in rebuilt.failures})

    async def _verify(self, written: Mapping[int, int]) -> None:
        """Verify the rebuilt shards, and record the new locations of the good ones that moved."""
        blob = self._blob
        placed = replace(blob, stores=blob.stores_after(written))
        moved: dict[int, int] = {}
        for index, number in written.items():
            finding = await inspect_shard(self._owner.transport, placed, index, full=True, pace=self._pace)
            if finding.state is not ShardState.GOOD:
                logger.error(
                    "Verification of a rebuilt shard failed",
                    extra={"blob": str(blob.id), "shard": index, "store": number, "reason": finding.detail},
                )
                self._plan.unmet[index] = RepairFailureReason.UNVERIFIED
            elif number == blob.stores[index]:
                metrics.REPAIR_SHARDS_REPAIRED.inc()
                self._log_rebuilt(index, number)
            else:
                moved[index] = number
        if moved:
            await self._move(moved)

    async def _move(self, moved: Mapping[int, int]) -> None:
        blob = self._blob
        if not await self._owner.rows.move_shards(blob, blob.stores_after(moved)):
            # The blob was deleted or moved concurrently. The new files are orphans, which the sweep removes.
            self.again = True
            return
        hit("jobs.repair_row_changed")
        metrics.REPAIR_SHARDS_MOVED.inc(len(moved))
        for index, number in moved.items():
            self._log_rebuilt(index, number)
        await self._remove_old(moved)

    async def _remove_old(self, moved: Mapping[int, int]) -> None:
        """Delete the old files of moved shards when it is safe. The orphan sweep removes any that remain."""
        blob = self._blob
        remaining = sum(
            finding.state is ShardState.GOOD for index, finding in self._found.items() if index not in moved
        )
        if remaining < blob.profile.k:
            return  # Reads that use the old row still need these files.
        current = await self._owner.rows.live_blob(blob.id)
        if current is None or current.shards_id != blob.shards_id:
            return
        old = {index: blob.stores[index] for index in moved if current.stores[index] != blob.stores[index]}
        await self._owner.transport.delete(blob.shards_id, old)

    def _log_rebuilt(self, index: int, number: int) -> None:
        logger.info("Shard rebuilt", extra={"blob": str(self._blob.id), "shard": index, "store": number})


def _unwritten(shards: object) -> frozenset[int]:
    """Return the indexes of the reported shards that were not yet durable when the write was acknowledged.

    Their absence does not indicate that their stores have lost other shards.
    """
    if not isinstance(shards, Mapping):
        return frozenset()
    return frozenset(int(index) for index, reason in shards.items() if reason == RepairReason.OWED)


def _suspect_shards(shards: object) -> frozenset[int]:
    """Return the reported shards that need a full read, which excludes those that only have to move."""
    if not isinstance(shards, Mapping):
        return frozenset()
    quick = {RepairReason.MOVED, RepairReason.UNREACHABLE}
    return frozenset(int(index) for index, reason in shards.items() if reason not in quick)
