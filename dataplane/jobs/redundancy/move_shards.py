"""Finds the shards that must move off stores that are being removed or have been unavailable for a long time.

A pass walks their blobs and repeats while such stores hold shards. A shard that has a possible destination is
reported for repair, which moves it. Other shards are counted, and can move once a store is added. A leaving store is
empty when a complete pass finds nothing on it.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Mapping
from typing import Protocol

from dataplane.contracts.storage import BlobRecord, RepairReason, StoreCondition, StoreRecord, StoreState
from dataplane.jobs.redundancy.repair_plan import has_destination
from dataplane.jobs.scans.findings import DamageReporter
from dataplane.jobs.scans.pass_names import MOVES, STUCK
from dataplane.jobs.scans.passes import PassProgress, PassRunner, PassState
from dataplane.jobs.scans.risk_order import StoreBlobRows, pages_by_risk, wait_for_queue_space
from dataplane.metadata.redundancy.store_blobs import BlobSelection
from dataplane.tasks.registry import PeriodicJob
from dataplane.telemetry import metrics

logger = logging.getLogger("dataplane.jobs.redundancy.move_shards")

POLL_SECONDS = 5.0
REPEAT_SECONDS = 5.0
"""The minimum delay after a pass that found shards, or that started too early to be the final one."""
REPEAT_FACTOR = 5.0
"""The delay before repeating a long pass, as a multiple of its duration."""
INTERVAL_SECONDS = 6 * 3600.0
"""The delay after a pass that found nothing. A very slow write could still add a shard later."""
SETTLE_SECONDS = 10.0
"""The time needed for all processes to stop placing new shards on a store that has started leaving."""


class WritableStores(Protocol):
    async def writable(self, needed_bytes: int) -> list[StoreRecord]: ...


class EvacuationJob:
    """The job that evacuates stores.

    Each process has an instance, but only one runs the pass at a time. `on_empty` is called when a leaving store is
    empty.
    """

    def __init__(
        self,
        rows: StoreBlobRows,
        transport: WritableStores,
        conditions: Callable[[], Mapping[int, StoreCondition]],
        on_empty: Callable[[int], Awaitable[None]],
        *,
        reports: DamageReporter,
        passes: PassRunner,
    ) -> None:
        self._rows = rows
        self._transport = transport
        self._conditions = conditions
        self._on_empty = on_empty
        self._reports = reports
        self._passes = passes
        self._since: dict[int, float] = {}
        self._published: set[tuple[int, str]] = set()

    def periodic_job(self) -> PeriodicJob:
        return PeriodicJob(MOVES, self.run, POLL_SECONDS)

    async def run(self) -> None:
        draining = self._draining_stores()
        if not draining:
            self._publish_metrics({})
            return
        wanted = {str(number): reason.value for number, reason in draining.items()}

        def due(state: PassState) -> bool:
            return state.about != wanted or state.due(self._passes.now(), INTERVAL_SECONDS)

        async def work(progress: PassProgress) -> float | None:
            if progress.state.about != wanted:
                progress.state.phase = progress.state.place = ""
                progress.state.counts, progress.state.about = {}, wanted
            return await self._work(progress, draining)

        state = await self._passes.run(MOVES, work, due=due)
        self._publish_metrics(state.latest_counts)

    def _draining_stores(self) -> dict[int, RepairReason]:
        found = {}
        for number, condition in self._conditions().items():
            if condition.state is not StoreState.ACTIVE:
                found[number] = RepairReason.MOVED
            elif condition.away:
                found[number] = RepairReason.UNREACHABLE
        now = self._passes.now()
        self._since = {number: self._since.get(number, now) for number in found}
        return found

    async def _work(self, progress: PassProgress, draining: Mapping[int, RepairReason]) -> float | None:
        began = progress.state.began
        assert began is not None
        lost = {number for number, condition in self._conditions().items() if condition.away}
        async for page in pages_by_risk(self._rows, BlobSelection(draining, lost), progress):
            usable = await self._usable()
            for blob in page.due:
                if has_destination(blob, usable):
                    self._report(blob, draining)
            for blob in page.counted:
                for number in draining.keys() & blob.stores:
                    progress.count(str(number))
                    progress.count(f"{number}/{STUCK}", not has_destination(blob, usable))
            if page.due:
                await progress.settle()  # The buffer of reports holds only a few pages.
                await wait_for_queue_space(self._rows, self._passes.monotonic, page.spare)
        return await self._finish_pass(progress.state.counts, began)

    def _report(self, blob: BlobRecord, draining: Mapping[int, RepairReason]) -> None:
        for index, number in enumerate(blob.stores):
            if number in draining:
                self._reports.report(blob.id, index, draining[number], parity=blob.profile.m)

    async def _usable(self) -> list[int]:
        conditions = self._conditions()
        return [
            store.number
            for store in await self._transport.writable(0)
            if (condition := conditions.get(store.number)) is None or condition.accepts_shards
        ]

    async def _finish_pass(self, counts: Mapping[str, int], began: float) -> float | None:
        conditions = self._conditions()
        early = False
        for number, since in self._since.items():
            condition = conditions.get(number)
            if counts.get(str(number)) or condition is None or condition.state is not StoreState.LEAVING:
                continue
            if began < since + SETTLE_SECONDS:
                early = True
                continue
            logger.info("Store is empty and can be removed", extra={"store": number})
            await self._on_empty(number)
        if not early and not counts:
            return None
        return max(REPEAT_SECONDS, REPEAT_FACTOR * (self._passes.now() - began))

    def _publish_metrics(self, counts: Mapping[str, int]) -> None:
        """Publish the remaining shard counts as metrics, resetting those that no longer appear to 0."""
        found: dict[tuple[int, str], int] = {}
        for name, count in counts.items():
            number, _, stuck = name.partition("/")
            found[int(number), stuck or "all"] = count
        for labels in self._published | found.keys():
            metrics.REPAIR_LEAVING_SHARDS.labels(str(labels[0]), labels[1]).set(found.get(labels, 0))
        self._published |= found.keys()
