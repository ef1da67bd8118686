"""The loss sweep, which checks that every shard referenced by a blob row exists on its store.

It checks only existence and length, at the cost of an inode lookup; the scrub checks content. Unlike a walk over files,
it finds shards that have disappeared, especially after a drive was replaced by an empty one. It therefore also runs
immediately when a store is added, is recreated or returns from an outage.

Shards on an unreachable store are counted but not reported. The sweep also queues the deletion of unreferenced blobs
that have no deletion task.
"""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from typing import Protocol
from uuid import UUID

from dataplane.contracts.storage import BlobRecord
from dataplane.erasure.stripes import StripeLayout
from dataplane.jobs.scans.findings import REPAIR_REASONS, BlobRows, DamageReporter, KnownBlob
from dataplane.jobs.scans.pass_names import LOSSES
from dataplane.jobs.scans.passes import POLL_SECONDS, PassProgress, PassRunner, PassState
from dataplane.jobs.scans.risk_order import StoreBlobRows, pages_by_risk, wait_for_queue_space
from dataplane.metadata.redundancy.store_blobs import BlobSelection
from dataplane.shards.maintenance.inspect import ShardState, length_state
from dataplane.tasks.registry import PeriodicJob
from dataplane.telemetry import metrics
from dataplane.transport.base import ShardName, ShardTransport, StoreFailed

logger = logging.getLogger("dataplane.jobs.scans.losses")

BLOBS_PER_PAGE = 100
SHARDS_PER_CHECK = 500

RECHECK_SECONDS = 300.0
"""The delay before repeating a sweep that found damage, to confirm the repair."""

SKIP_STORE_SECONDS = 60.0
"""The time for which an unresponsive store is skipped, so that a hung drive does not stall every page."""


class LossRows(BlobRows, StoreBlobRows, Protocol):
    async def page(self, after: UUID | None, limit: int) -> Sequence[KnownBlob]:
        """Return the next page of blobs in ID order."""
        ...

    async def requeue_deletion(self, blob_ids: Sequence[UUID]) -> int:
        """Queue a deletion task for each unreferenced blob that lacks one, and return their number."""
        ...


StoreMarkerSource = Callable[[], Awaitable[Mapping[int, str]]]
"""A function that returns a marker per store number.

A marker changes when the store is recreated or replaced, or its availability changes.
"""


class LossSweep:
    """The job that searches for missing shards on all stores reachable through `transport`."""

    def __init__(
        self,
        transport: ShardTransport,
        rows: LossRows,
        marks: StoreMarkerSource,
        *,
        reports: DamageReporter,
        passes: PassRunner,
        interval_seconds: float,
    ) -> None:
        self._transport = transport
        self._rows = rows
        self._marks = marks
        self._reports = reports
        self._passes = passes
        self._interval_seconds = interval_seconds
        self._reported_labels: set[tuple[int, str]] = set()

    def periodic_job(self) -> PeriodicJob:
        return PeriodicJob(LOSSES, self.run, min(POLL_SECONDS, self._interval_seconds))

    async def run(self) -> None:
        """Start a sweep if one is due, or resume the current one."""
        marks = {str(number): mark for number, mark in (await self._marks()).items()}

        def due(state: PassState) -> bool:
            return state.due(self._passes.now(), self._interval_seconds) or _changed(state, marks)

        async def work(progress: PassProgress) -> float | None:
            if _changed(progress.state, marks):
                # The stores have changed since the sweep began, so it starts over.
                progress.state.place, progress.state.counts = "", {}
                progress.state.about |= marks
            await LossSearch(self._transport, self._rows, self._reports, self._passes.monotonic).run(progress)
            return RECHECK_SECONDS if any("/" in name for name in progress.state.counts) else None

        self._update_metrics(await self._passes.run(LOSSES, work, due=due))

    def _update_metrics(self, state: PassState) -> None:
        if state.last is None:
            return
        metrics.SWEEP_LAST_END.labels(LOSSES).set(state.last.ended)
        lost = {_store_and_state(name): number for name, number in state.last.counts.items() if "/" in name}
        for place in self._reported_labels | lost.keys():
            metrics.SWEEP_LOST_SHARDS.labels(str(place[0]), place[1]).set(lost.get(place, 0))
        self._reported_labels |= lost.keys()
        states = Counter({state.value: 0 for state in ShardState})
        for (_, state_name), number in lost.items():
            states[state_name] += number
        states[ShardState.GOOD.value] = state.last.counts.get("shards", 0) - states.total()
        for state_name, number in states.items():
            metrics.SHARDS.labels(state_name).set(number)


class LossSearch:
    """A single search for missing shards, on all stores or on one."""

    def __init__(
        self,
        transport: ShardTransport,
        rows: LossRows,
        reports: DamageReporter,
        monotonic: Callable[[], float],
    ) -> None:
        self._transport = transport
        self._rows = rows
        self._reports = reports
        self._monotonic = monotonic
        self._skip_until: dict[int, float] = {}

    async def run(self, progress: PassProgress) -> None:
        """Continue the search from the checkpoint in `progress` to the last blob."""
        place = progress.state.place
        after = UUID(place) if place else None
        while page := await self._rows.page(after, BLOBS_PER_PAGE):
            if await self._check_page(progress, [known.blob for known in page if known.refs > 0]):
                await wait_for_queue_space(self._rows, self._monotonic, None)
            await self._requeue_deletion(progress, [known.blob.id for known in page if known.refs == 0])
            after = page[-1].blob.id
            await progress.reached(str(after))
            if len(page) < BLOBS_PER_PAGE:
                break  # Under continuous writes, no page would ever be empty.

    async def run_on_store(self, progress: PassProgress, store: int, lost: Collection[int] = ()) -> None:
        """Continue the search on one store. Blobs that also have shards on the `lost` stores come first."""
        async for page in pages_by_risk(self._rows, BlobSelection([store], {store, *lost}), progress):
            for first in range(0, len(page.due), SHARDS_PER_CHECK):
                if await self._check_page(progress, page.due[first : first + SHARDS_PER_CHECK], store, lost):
                    await wait_for_queue_space(self._rows, self._monotonic, page.spare)

    async def _check_page(
        self,
        progress: PassProgress,
        page: Sequence[BlobRecord],
        only_store: int | None = None,
        lost: Collection[int] = (),
    ) -> bool:
        """Report the page's missing shards, and return whether there were any."""
        names = [
            (blob.shards_id, index, store)
            for blob in page
            for index, store in enumerate(blob.stores)
            if only_store in (None, store)
        ]
        found = await self._states(page, names)
        bad = [name for name in names if found[name] in REPAIR_REASONS]
        unreachable = Counter(name[0] for name in names if found[name] is ShardState.UNREACHABLE)
        # Reload the rows, since the blobs may have been deleted, moved or repaired in the meantime.
        now = await self._rows.blobs(list({name[0] for name in bad}))
        for name in names:
            shards_id, index, store = name
            state = found[name]
            if state in REPAIR_REASONS:
                known = now.get(shards_id)
                if known is None or known.refs == 0 or not known.names(store, index):
                    continue
                others = unreachable[shards_id] + sum(each in lost and each != store for each in known.blob.stores)
                self._reports.report(known.blob.id, index, REPAIR_REASONS[state], parity=known.blob.profile.m - others)
            progress.count("shards")
            if state is not ShardState.GOOD:
                progress.count(f"{store}/{state.value}")
        if bad:
            stores = Counter(name[2] for name in bad)
            logger.warning("Shards are missing or truncated", extra={"shards": len(bad), "stores": dict(stores)})
            await progress.settle()
        return bool(bad)

    async def _states(self, page: Sequence[BlobRecord], names: Sequence[ShardName]) -> dict[ShardName, ShardState]:
        clock = self._monotonic()
        queried = [name for name in names if self._skip_until.get(name[2], clock) <= clock]
        states = dict.fromkeys(names, ShardState.UNREACHABLE)
        expected_bytes = {blob.shards_id: StripeLayout.of(blob).shard_bytes for blob in page}
        for name, length in zip(queried, await self._transport.lengths(queried), strict=True):
            if isinstance(length, StoreFailed):
                self._skip_until[name[2]] = self._monotonic() + SKIP_STORE_SECONDS
            states[name] = length_state(length, expected_bytes[name[0]])
        return states

    async def _requeue_deletion(self, progress: PassProgress, blob_ids: Sequence[UUID]) -> None:
        if not blob_ids:
            return
        lacking = await self._rows.requeue_deletion(blob_ids)
        if lacking:
            progress.count("undeleted", lacking)
            metrics.SWEEP_UNDELETED_BLOBS.inc(lacking)
            logger.warning("Queued the deletion of unreferenced blobs that had none", extra={"blobs": lacking})


def _changed(state: PassState, marks: Mapping[str, str]) -> bool:
    """Return whether a store was added, was recreated or changed availability since `state` was saved.

    `marks` comes from `StorePasses.marks`. Saved markers of other nodes' stores are ignored.
    """
    return any(state.about.get(store) != mark for store, mark in marks.items())


def _store_and_state(name: str) -> tuple[int, str]:
    store, _, state = name.partition("/")
    return int(store), state
