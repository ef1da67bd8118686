"""Reports of damage: merged, bounded, written in batches, kept where the database does not answer."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from uuid import UUID

import pytest

from dataplane.contracts.storage import RepairReason
from dataplane.jobs.redundancy.repair_queue import BATCH_BLOBS, RepairQueue, RepairRequest
from tests.support.doubles.memory_tasks import ManualClock


def blob(number: int) -> UUID:
    return UUID(int=number)


class Sink:
    def __init__(self) -> None:
        self.batches: list[list[RepairRequest]] = []
        self.failing = 0
        self._wrote = asyncio.Event()

    async def request_repairs(self, requests: Sequence[RepairRequest]) -> None:
        await asyncio.sleep(0)
        if self.failing:
            self.failing -= 1
            raise ConnectionError("the database is away")
        self.batches.append(list(requests))
        self._wrote.set()

    async def wrote_something(self) -> None:
        async with asyncio.timeout(60):
            await self._wrote.wait()

    @property
    def requests(self) -> list[RepairRequest]:
        return [request for batch in self.batches for request in batch]


async def test_reports_of_one_blob_become_one_request() -> None:
    sink = Sink()
    queue = RepairQueue(sink, gather_seconds=0)
    queue.report(blob(1), 0, RepairReason.MISSING, parity=2)
    queue.report(blob(1), 4, RepairReason.CORRUPT, parity=2)
    queue.report(blob(2), 1, RepairReason.MISSING, parity=2)
    await sink.wrote_something()
    assert sink.requests == [
        RepairRequest(blob(1), {0: RepairReason.MISSING, 4: RepairReason.CORRUPT}, 0),
        RepairRequest(blob(2), {1: RepairReason.MISSING}, 1),
    ]
    assert len(sink.batches) == 1


async def test_a_shard_just_reported_is_not_reported_again_until_later() -> None:
    sink, clock = Sink(), ManualClock()
    queue = RepairQueue(sink, gather_seconds=0, dedup_seconds=10, clock=clock)
    for _ in range(1000):
        queue.report(blob(1), 0, RepairReason.MISSING)
    await sink.wrote_something()
    queue.report(blob(1), 0, RepairReason.MISSING)
    await queue.flush()
    assert len(sink.requests) == 1

    clock.seconds += 11
    queue.report(blob(1), 0, RepairReason.MISSING)
    await queue.flush()
    assert len(sink.requests) == 2


async def test_what_was_reported_a_moment_ago_makes_a_blob_more_urgent() -> None:
    sink = Sink()
    queue = RepairQueue(sink, gather_seconds=60)
    for index in (0, 3):
        queue.report(blob(1), index, RepairReason.MISSING, parity=2)
        await queue.flush()
    assert [request.priority for request in sink.requests] == [1, 0]
    assert [set(request.shards) for request in sink.requests] == [{0}, {3}]
    await queue.close()


async def test_a_sweep_forgets_nothing_and_is_told_of_failure() -> None:
    sink = Sink()
    queue = RepairQueue(sink, gather_seconds=60, dedup_seconds=0)
    queue.report(blob(1), 0, RepairReason.MISSING)
    sink.failing = 1
    with pytest.raises(ConnectionError):
        await queue.flush()
    queue.report(blob(1), 1, RepairReason.CORRUPT)
    await queue.flush()
    assert [dict(request.shards) for request in sink.requests] == [{0: RepairReason.MISSING, 1: RepairReason.CORRUPT}]
    await queue.close()


async def test_reports_survive_a_database_that_is_away() -> None:
    sink = Sink()
    sink.failing = 3
    queue = RepairQueue(sink, gather_seconds=0, retry_seconds=0.001)
    queue.report(blob(1), 0, RepairReason.MISSING)
    await sink.wrote_something()
    assert [request.blob_id for request in sink.requests] == [blob(1)]


async def test_what_is_too_much_is_dropped_not_kept() -> None:
    sink = Sink()
    queue = RepairQueue(sink, max_blobs=3, gather_seconds=60)
    for number in range(10):
        queue.report(blob(number), 0, RepairReason.MISSING)
    assert queue.waiting == 3
    queue.report(blob(0), 1, RepairReason.MISSING)
    await queue.close()
    assert [request.blob_id for request in sink.requests] == [blob(0), blob(1), blob(2)]
    assert sink.requests[0].shards.keys() == {0, 1}


async def test_many_reports_go_in_batches() -> None:
    sink = Sink()
    queue = RepairQueue(sink, gather_seconds=0)
    for number in range(BATCH_BLOBS + 1):
        queue.report(blob(number), 0, RepairReason.MISSING)
    await queue.flush()
    assert [len(batch) for batch in sink.batches] == [BATCH_BLOBS, 1]


async def test_closing_writes_what_is_left_and_takes_no_more() -> None:
    sink = Sink()
    queue = RepairQueue(sink, gather_seconds=60)
    queue.report(blob(1), 0, RepairReason.OWED)
    await queue.close()
    queue.report(blob(2), 0, RepairReason.OWED)
    assert [request.blob_id for request in sink.requests] == [blob(1)]
    assert queue.waiting == 0


async def test_closing_does_not_wait_for_a_database_that_is_away() -> None:
    sink = Sink()
    sink.failing = 1000
    queue = RepairQueue(sink, gather_seconds=60)
    queue.report(blob(1), 0, RepairReason.OWED)
    async with asyncio.timeout(60):
        await queue.close()
