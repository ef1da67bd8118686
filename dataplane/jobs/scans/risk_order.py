"""Walks the blobs of some stores in order of risk: those without a spare shard, those with one, and then the rest.

The repair queue is ordered too, but it holds only a small part of a drive's blobs at a time.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass, replace
from typing import Protocol
from uuid import UUID

from dataplane.contracts.storage import BlobRecord
from dataplane.jobs.scans.passes import PassProgress
from dataplane.metadata.redundancy.store_blobs import BlobPage, BlobSelection

PAGE_SIZE = 2000
URGENT_SPARES = range(2)
MAX_WAITING_REPAIRS = 50_000
"""The repair queue length at which scans slow down, so that a lost drive does not flood the queue."""
QUEUE_WAIT_SECONDS = 30.0
"""The maximum wait per page for space in the queue, so that stuck repairs cannot hide other losses."""
QUEUE_POLL_SECONDS = 1.0


class StoreBlobRows(Protocol):
    """The queries of a walk, implemented by `dataplane.metadata.redundancy.sweep_rows`."""

    async def blobs_on(self, selection: BlobSelection, after: UUID | None, limit: int) -> BlobPage: ...

    async def waiting_repairs(self, limit: int, max_spare: int | None = None) -> int: ...


@dataclass(frozen=True, slots=True)
class RiskPage:
    due: Sequence[BlobRecord]
    """The blobs whose turn it is."""
    spare: int | None
    """The spare shards of these blobs, or None in the last phase."""
    counted: Sequence[BlobRecord] = ()
    """In the last phase, all selected blobs of the page, including those that had their turn earlier."""


async def pages_by_risk(
    rows: StoreBlobRows, selection: BlobSelection, progress: PassProgress
) -> AsyncIterator[RiskPage]:
    """Continue the walk from the checkpoint in `progress`, which advances when the next page is requested.

    Urgent phases keep their position in `phase`. Nodes of 0.1 take `place` as the position of a walk over all blobs.
    """
    state, phases = progress.state, URGENT_SPARES if selection.lost else range(0)
    first, _, place = state.phase.partition("/")
    for spare in phases[int(first or 0) :]:
        while True:
            page = await rows.blobs_on(replace(selection, spare=spare), UUID(place) if place else None, PAGE_SIZE)
            yield RiskPage(page.blobs, spare)
            place = str(page.last or "")
            state.phase = f"{spare}/{place}" if place else str(spare + 1)
            await progress.reached(state.place)
            if not place:
                break
    while True:
        page = await rows.blobs_on(selection, UUID(state.place) if state.place else None, PAGE_SIZE)
        yield RiskPage([blob for blob in page.blobs if selection.spare_of(blob) not in phases], None, page.blobs)
        if page.last is None:
            return
        await progress.reached(str(page.last))


async def wait_for_queue_space(rows: StoreBlobRows, monotonic: Callable[[], float], spare: int | None) -> None:
    """Wait while the queue is full of repairs that are at least as urgent as those with `spare` spare shards."""
    give_up_at = monotonic() + QUEUE_WAIT_SECONDS
    while await rows.waiting_repairs(MAX_WAITING_REPAIRS, spare) >= MAX_WAITING_REPAIRS:
        if monotonic() >= give_up_at:
            return
        await asyncio.sleep(QUEUE_POLL_SECONDS)
