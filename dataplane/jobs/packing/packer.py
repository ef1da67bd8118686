"""Decides when waiting objects are packed, and slows their writers if too many wait.

The buckets are divided among several leases, so that nodes pack different buckets at the same time.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from dataplane.contracts.packs import MAX_STAGED_BODIES, MAX_STAGED_BYTES, PACK_BYTES
from dataplane.jobs.packing.pack_writer import PackWriter, split_rows
from dataplane.metadata.packs.garbage import GarbageRows
from dataplane.metadata.packs.staging import StagedGroup, StagingRows
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseLostError, LeaseManager
from dataplane.tasks.registry import IDLE_INTERVAL_SECONDS, PeriodicJob
from dataplane.telemetry import metrics

NAME = "packing"
LEASES = 16
PACKS_PER_TURN = 8
"""The number of packs that one group gets before the others have their turn."""
BACKFILL_PAGES = 4


@dataclass(frozen=True, slots=True)
class PackSettings:
    after_seconds: float
    """The value of PACK_AFTER_SECONDS."""
    pack_bytes: int = PACK_BYTES
    max_staged_bytes: int = MAX_STAGED_BYTES

    @property
    def retry_seconds(self) -> float:
        """The pause before the next attempt to move unreadable objects."""
        return 10 * self.after_seconds

    @property
    def rest_seconds(self) -> float:
        return min(self.after_seconds, IDLE_INTERVAL_SECONDS)


@dataclass(frozen=True, slots=True)
class NodeVersions:
    """Access to the nodes that cannot read packs. Both functions return their IDs."""

    find_old: Callable[[], Awaitable[Sequence[str]]]
    exclude_old: Callable[[], Awaitable[Sequence[str]]]
    """Also prevents such nodes from starting, if there are none."""


class Packer:
    def __init__(
        self,
        staging: StagingRows,
        garbage: GarbageRows,
        writer: PackWriter,
        keeper: LeaseManager,
        *,
        nodes: NodeVersions,
        settings: PackSettings,
    ) -> None:
        self._staging = staging
        self._garbage = garbage
        self._writer = writer
        self._keeper = keeper
        self._nodes = nodes
        self._settings = settings
        self._handled = 0
        """The number of versions that this process has taken off the queue."""

    def periodic_jobs(self) -> list[PeriodicJob]:
        """Return the jobs. The backlog has its own, so that it is limited while packing hangs."""
        every_seconds, rest_seconds = min(2.0, self._settings.after_seconds), self._settings.rest_seconds
        return [
            PeriodicJob(NAME, self.run, every_seconds, rest_seconds),
            PeriodicJob(f"{NAME}-backlog", self.limit_backlog, every_seconds, rest_seconds),
        ]

    async def limit_backlog(self) -> None:
        """At the limit, slow the buckets with at least an average share of the backlog. Otherwise slow none."""
        groups = await self._staging.groups(is_inline=True)
        metrics.PACK_BACKLOG.set(fill := self._fill_ratio(groups))
        large = {each.bucket_id for each in groups if self._fill_ratio([each]) * len(groups) >= 1}
        await self._staging.slow_buckets(sorted(large) if fill >= 1 else [])

    async def run(self) -> None:
        """Pack until nothing more is due."""
        while await self._round():
            pass

    async def _round(self) -> bool:
        """Give each due group a turn, and return whether anything advanced."""
        state = await self._staging.state()
        if state is None:
            if await self._nodes.find_old():
                return False
            await self._staging.start()
            return True
        inline, in_blobs = await self._staging.groups(is_inline=True), await self._staging.groups(is_inline=False)
        is_urgent, handled = self._fill_ratio(inline) >= 0.5, self._handled
        for group in inline if is_urgent else [*inline, *in_blobs]:
            if is_urgent or await self._is_due(group):
                if await self._nodes.exclude_old():
                    await self._staging.stop()
                    return False
                with suppress(LeaseLostError):  # The new holder continues.
                    await self._keeper.run(f"{NAME}/{group.bucket_id % LEASES}", partial(self._pack, group))
        has_advanced = self._handled > handled
        # The delay lets the transactions end that wrote versions before the trigger began to stage them.
        if state.needs_backfill and state.running_seconds >= self._settings.after_seconds:
            has_advanced |= await self._backfill(inline, in_blobs)
        return has_advanced

    async def _backfill(self, inline: Sequence[StagedGroup], in_blobs: Sequence[StagedGroup]) -> bool:
        """Stage some older versions if the queue is short, so that they never slow clients."""
        if self._fill_ratio(inline) >= 0.25 or sum(each.count for each in in_blobs) >= MAX_STAGED_BODIES:
            return False
        pages = 0
        while pages < BACKFILL_PAGES and await self._staging.backfill():
            pages += 1
        return pages > 0

    def _fill_ratio(self, groups: Sequence[StagedGroup]) -> float:
        size, count = sum(each.size for each in groups), sum(each.count for each in groups)
        return max(size / self._settings.max_staged_bytes, count / MAX_STAGED_BODIES)

    async def _is_due(self, group: StagedGroup) -> bool:
        """Return whether to pack a group. Blobs always wait, so that short-lived ones are not written twice."""
        is_full = group.is_inline and group.size >= self._settings.pack_bytes
        if not is_full and group.waited_seconds < self._settings.after_seconds:
            return False
        spare_bytes = 0 if group.is_inline else await self._garbage.retired_bytes()
        return await self._writer.has_room(group.bucket_id, group.storage_class, PACK_BYTES + spare_bytes)

    async def _pack(self, group: StagedGroup, _lease: HeldLease) -> None:
        pack_bytes = self._settings.pack_bytes
        for _ in range(max(1, min(PACKS_PER_TURN, group.size // pack_bytes))):
            rows = next(split_rows(await self._staging.oldest(group), pack_bytes), [])
            outcome = await self._writer.write(group.bucket_id, group.storage_class, rows)
            await self._staging.remove(group, outcome.unsuitable)
            await self._staging.postpone(group, outcome.unreadable, self._settings.retry_seconds)
            self._handled += outcome.moved + len(outcome.unsuitable)
