"""The order in which tenants and apps get batches, memory and the event loop."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

import pytest

from dataplane.metadata.database.batcher import Batcher, BatchLimits
from dataplane.metadata.database.connection_slots import ConnectionSlots, TransactionSlots
from dataplane.runtime.budget import ByteBudget
from dataplane.runtime.fairness import loop_turns
from dataplane.runtime.fairness.fair_queue import FairQueue
from dataplane.runtime.fairness.requester import Requester
from tests.support.requesters import start_as


def test_a_tenant_gains_no_turns_by_having_more_apps() -> None:
    queue: FairQueue[str] = FairQueue()
    for name in ("a1", "a1", "a2", "a3", "b1", "b1"):
        queue.push((name[0], name[1], None), name)
    queue.restore([queue.pop() for _ in range(3)])
    assert [queue.pop().item for _ in range(len(queue))] == ["a1", "b1", "a2", "b1", "a3", "a1"]


async def test_an_app_gets_into_the_next_batch_despite_a_backlog() -> None:
    batches: list[Sequence[str]] = []

    async def run(items: Sequence[str]) -> Sequence[str]:
        batches.append(items)
        return items

    async def submit(name: str) -> str:
        return await batcher.submit(name)

    batcher = Batcher("tests", run, limits=BatchLimits(batch_items=4))
    await asyncio.gather(*(start_as(name, submit(name)) for name in [*["a/busy"] * 50, "a/quiet", "b"]))
    assert {"a/quiet", "b"} <= set(batches[0])


async def test_a_resumed_transfer_is_not_rejected_by_a_full_queue() -> None:
    budget = ByteBudget("tests", 1, max_waiting=1)
    await budget.take(1)
    new, resumed = start_as("a", budget.take(1)), start_as("a", budget.take_again(1, is_urgent=True))
    await asyncio.sleep(0)
    budget.give(1)
    await resumed
    assert not new.done()
    budget.give(1)
    await new


async def test_a_cheap_transaction_does_not_wait_for_costly_ones() -> None:
    slots, finish = TransactionSlots(4), asyncio.Event()

    async def transaction() -> None:
        async with slots.hold():
            await finish.wait()

    costly = [start_as("a", transaction(), is_costly=True) for _ in range(64)]
    await asyncio.sleep(0)
    async with asyncio.timeout(60), slots.hold():
        finish.set()
    await asyncio.gather(*costly)


@pytest.mark.parametrize("other", ["a/quiet", "b"])
async def test_a_listing_does_not_wait_beside_a_free_connection(other: str) -> None:
    slots = ConnectionSlots(4, max_waiting=100)

    async def take() -> Requester:
        return slots.try_take() or await slots.wait(60)

    long_listings = [await start_as("a/busy", take(), is_costly=True) for _ in range(2)]
    lookups = [await take() for _ in range(2)]
    busy, quiet = (start_as(name, take(), is_costly=True) for name in ("a/busy", other))
    await asyncio.sleep(0)
    slots.give(lookups[0])
    await asyncio.sleep(0)
    assert quiet.done() and not busy.done()
    slots.give(quiet.result())
    slots.give(long_listings[0])
    await busy


class Steps:
    """Records steps, each of which takes a minute of simulated CPU time."""

    def __init__(self) -> None:
        self.order: list[str] = []
        self.has_begun = asyncio.Event()

    def start(self, name: str) -> asyncio.Task[None]:
        return start_as(name, self._run(name), is_costly=True)

    @loop_turns.takes_turns
    async def _run(self, name: str) -> None:
        for _ in range(2):
            self.order.append(name)
            self.has_begun.set()
            await loop_turns.end_step()


@pytest.fixture
def steps(monkeypatch: pytest.MonkeyPatch) -> Steps:
    steps = Steps()
    monkeypatch.setattr(loop_turns, "thread_time", lambda: 60.0 * len(steps.order))
    return steps


async def test_a_cheap_request_waits_for_one_costly_step(steps: Steps) -> None:
    costly = [steps.start("busy") for _ in range(64)]
    await steps.has_begun.wait()
    loop_turns.loop_turns().begin_cheap("request")
    for _ in range(50):
        await asyncio.sleep(0)
    assert len(steps.order) == 1
    loop_turns.loop_turns().end_cheap("request")
    await asyncio.gather(*costly)
    assert len(steps.order) == 128


async def test_a_cheap_request_that_never_ends_does_not_stop_costly_ones() -> None:
    turns = loop_turns.loop_turns()
    turns.begin_cheap("download")
    turns.charge(loop_turns.MAX_SLICE_SECONDS)
    await asyncio.wait_for(Steps().start("a"), 60)


async def test_costly_requests_take_turns(steps: Steps) -> None:
    await asyncio.gather(*map(steps.start, [*["a/busy"] * 64, "a/quiet", "b"]))
    assert set(steps.order[10:]) == {"a/busy"}


async def test_cancelled_requests_do_not_block_the_queue(steps: Steps) -> None:
    *cancelled, last = [steps.start("a") for _ in range(40)]
    await steps.has_begun.wait()
    for task in cancelled:
        task.cancel()
    await last
    assert all(task.cancelled() for task in cancelled)
    assert len(steps.order) == 3
