"""Decides when waiting objects are packed, and slows their writers if too many wait.

The buckets are divided among several leases, so that nodes pack different buckets at the same time. A bucket with
a long queue is divided among all of them.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from itertools import chain

from dataplane.contracts.packs import MAX_STAGED_BODIES, MAX_STAGED_BYTES, PACK_BYTES, PACK_LEASES
from dataplane.jobs.packing.deferral import Deferral, can_defer
from dataplane.jobs.packing.leases import by_lease
from dataplane.jobs.packing.pack_writer import PackWriter, split_rows
from dataplane.metadata.packs.garbage import GarbageRows
from dataplane.metadata.packs.staging import StagedGroup, StagingRows
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseLostError, LeaseManager
from dataplane.tasks.registry import IDLE_INTERVAL_SECONDS, PeriodicJob
from dataplane.telemetry import metrics

NAME = "packing"
GROUPS_PER_TURN = 16
"""The number of groups that are packed under one lease before the next lease has its turn."""
PACKS_PER_TURN = 8
"""The number of packs that one group gets before the others have their turn."""
BACKFILL_PAGES = 4
BACKFILL_MAX_BLOBS = 250_000
POLLED_ROWS_PER_SECOND = 100_000
POLLED_GROUPS_PER_SECOND = 2000
"""Every node polls the backlog. These rates lengthen the interval while it is long."""


@dataclass(frozen=True, slots=True)
class PackSettings:
    after_seconds: float
    """The value of PACK_AFTER_SECONDS."""
    pack_bytes: int = PACK_BYTES
    max_staged_bytes: int = MAX_STAGED_BYTES
    defers: bool = False
    """Whether quiet buckets may wait longer, which they do unless PACK_AFTER_SECONDS is set."""

    @property
    def retry_seconds(self) -> float:
        """The pause before the next attempt to move unreadable objects."""
        return 10 * self.after_seconds

    @property
    def rest_seconds(self) -> float:
        return min(self.after_seconds, IDLE_INTERVAL_SECONDS)


class Packer:
    def __init__(
        self,
        staging: StagingRows,
        garbage: GarbageRows,
        writer: PackWriter,
        keeper: LeaseManager,
        *,
        deferral: Deferral,
        settings: PackSettings,
    ) -> None:
        self._staging = staging
        self._garbage = garbage
        self._writer = writer
        self._keeper = keeper
        self._settings = settings
        self._deferral = deferral
        self._pause_seconds = 0.0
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
        count, size = await self._staging.backlog()
        metrics.PACK_BACKLOG.set(fill := self._fill_ratio(count, size))
        large = self._largest(await self._staging.inline_groups()) if fill >= 1 else ()
        await self._staging.slow_buckets(sorted({each.bucket_id for each in large}))
        if not large:
            await asyncio.sleep(count / POLLED_ROWS_PER_SECOND)

    async def run(self) -> None:
        """Pack until nothing more is due."""
        while await self._round():
            pass
        await asyncio.sleep(self._pause_seconds)

    async def _round(self) -> bool:
        """Give each lease with due groups a turn, and return whether anything advanced."""
        state = await self._staging.state()
        if state is None:
            await self._staging.start()
            return True
        settings, handled = self._settings, self._handled
        inline = await self._staging.inline_groups()
        count = sum(each.count for each in inline)
        self._pause_seconds = max(count / POLLED_ROWS_PER_SECOND, len(inline) / POLLED_GROUPS_PER_SECOND)
        fill = self._fill_ratio(count, sum(each.size for each in inline))
        is_urgent = fill >= 0.5
        due, quiet = self._select(inline, is_urgent=is_urgent)
        has_advanced = await self._deferral.review(quiet, is_enabled=settings.defers)
        if not is_urgent:  # Blobs always wait, so that short-lived ones are not written twice.
            due += await self._staging.blob_groups(settings.after_seconds)
        await self._pack_due(due, is_urgent=is_urgent)
        # The delay lets the transactions end that wrote versions before the trigger began to stage them.
        if state.needs_backfill and state.running_seconds >= settings.after_seconds:
            has_advanced |= await self._backfill(fill)
        return has_advanced or self._handled > handled

    def _select(self, inline: Sequence[StagedGroup], *, is_urgent: bool) -> tuple[list[StagedGroup], list[StagedGroup]]:
        """Return the groups to pack now, and those that have waited their time but may be deferred."""
        early = self._largest(inline) if is_urgent else ()
        due: list[StagedGroup] = []
        quiet: list[StagedGroup] = []
        for group in inline:
            if group in early or group.size >= self._settings.pack_bytes:
                due.append(group)
            elif group.waited_seconds >= self._settings.after_seconds:
                (quiet if self._settings.defers and can_defer(group) else due).append(group)
        return due, quiet

    async def _backfill(self, fill: float) -> bool:
        """Stage some older versions if the queue is short, so that they never slow clients."""
        if fill >= 0.25 or await self._staging.count_in_blobs(BACKFILL_MAX_BLOBS) >= BACKFILL_MAX_BLOBS:
            return False
        pages = 0
        while pages < BACKFILL_PAGES and await self._staging.backfill():
            pages += 1
        return pages > 0

    def _fill_ratio(self, count: int, size: int) -> float:
        return max(size / self._settings.max_staged_bytes, count / MAX_STAGED_BODIES)

    def _largest(self, groups: Sequence[StagedGroup]) -> set[StagedGroup]:
        """Return the groups with at least an average share of the backlog."""
        fill = self._fill_ratio(sum(each.count for each in groups), sum(each.size for each in groups))
        return {each for each in groups if self._fill_ratio(each.count * len(groups), each.size * len(groups)) >= fill}

    async def _pack_due(self, due: Sequence[StagedGroup], *, is_urgent: bool) -> None:
        """Take each lease once for its groups."""
        slices = chain.from_iterable(map(self._slices, due))
        for lease, groups in by_lease(NAME, slices, lambda group: group.bucket_id + (group.slice or 0)):
            if chosen := await self._choose(groups, is_urgent=is_urgent):
                with suppress(LeaseLostError):  # The new holder continues.
                    await self._keeper.run(lease, partial(self._pack, chosen))

    def _slices(self, group: StagedGroup) -> Iterator[StagedGroup]:
        if group.size < PACK_LEASES * self._settings.pack_bytes:
            yield group
        else:
            yield from (replace(group, slice=number) for number in range(PACK_LEASES))

    async def _choose(self, groups: Sequence[StagedGroup], *, is_urgent: bool) -> list[StagedGroup]:
        """Return the groups for one turn. The oldest and the largest alternate, so that neither kind starves."""
        oldest = sorted(groups, key=lambda each: -each.waited_seconds)
        largest = sorted(groups, key=lambda each: -each.size)
        spare_bytes = 0 if all(each.is_inline for each in groups) else await self._garbage.retired_bytes()
        chosen: list[StagedGroup] = []
        for group in dict.fromkeys(chain.from_iterable(zip(oldest, largest, strict=True))):
            needed_bytes = PACK_BYTES + (0 if group.is_inline else spare_bytes)
            if is_urgent or await self._writer.has_room(group.bucket_id, group.storage_class, needed_bytes):
                chosen.append(group)
                spare_bytes += 0 if group.is_inline else min(group.size, PACKS_PER_TURN * PACK_BYTES)
            if len(chosen) == GROUPS_PER_TURN:
                break
        return chosen

    async def _pack(self, groups: Sequence[StagedGroup], _lease: HeldLease) -> None:
        pack_bytes = self._settings.pack_bytes
        for group in groups:
            packs = max(1, min(PACKS_PER_TURN, group.size // pack_bytes)) if group.slice is None else 1
            for _ in range(packs):
                rows = next(split_rows(await self._staging.oldest(group), pack_bytes), [])
                outcome = await self._writer.write(group.bucket_id, group.storage_class, rows)
                await self._staging.remove(group, outcome.unsuitable)
                await self._staging.postpone(group, outcome.unreadable, self._settings.retry_seconds)
                self._handled += outcome.moved + len(outcome.unsuitable)
