"""What a pass remembers, when it is due, and that its place is saved after what was found before it."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from dataplane.jobs.scans import passes as passes_module
from dataplane.jobs.scans.passes import PassInterrupted, PassProgress, PassResult, PassRunner, PassState, request_pass
from dataplane.tasks.leased import LeaseManager
from tests.support.doubles.memory_tasks import ManualClock, MemoryPassRows


@pytest.fixture
def rows() -> MemoryPassRows:
    return MemoryPassRows()


@pytest.fixture
def clock() -> ManualClock:
    return ManualClock()


def keeper(rows: MemoryPassRows, clock: ManualClock, **options: Any) -> PassRunner:
    return PassRunner(rows, LeaseManager(rows, "me"), clock=clock, **options)


def always(_state: PassState) -> bool:
    return True


def test_states_survive_their_row() -> None:
    state = PassState(
        began=1.0,
        phase="remove",
        place="0a/5d/x.1",
        counts={"good": 3},
        options={"remove_orphans": True},
        requested={},
        about={"1": "mark"},
        last=PassResult(0.5, 0.7, {"bad": 1}, 300.0),
    )
    assert PassState.of(state.as_cursor()) == state
    assert PassState.of(None) == PassState()
    assert PassState.of({"from": "an older version", "place": "00/00"}) == PassState(place="00/00")


def test_when_a_pass_is_due() -> None:
    assert PassState().due(0, 1000), "never done"
    assert PassState(began=5.0, last=PassResult(0, 1, {})).due(6, 1000), "under way"
    assert PassState(requested={}, last=PassResult(0, 1, {})).due(2, 1000), "asked for"
    done = PassState(last=PassResult(100, 400, {}))
    assert not done.due(1099, 1000)
    assert done.due(1100, 1000), "counted from its beginning"
    sooner = PassState(last=PassResult(100, 400, {}, again_seconds=50))
    assert not sooner.due(449, 1000)
    assert sooner.due(450, 1000)


async def test_what_was_found_is_durable_before_the_place(
    rows: MemoryPassRows, clock: ManualClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(passes_module, "SAVE_SECONDS", 5.0)
    order: list[Any] = []

    async def settle() -> None:
        order.append((rows.cursor or {}).get("place"))

    async def work(progress: PassProgress) -> None:
        for number in range(4):
            await progress.reached(f"place-{number}")
            clock.seconds += 2.5
        assert rows.cursor["place"] == "place-2", "not at every place"

    state = await keeper(rows, clock, settle=settle).run("name", work, due=always)
    assert order == [None, "", "place-2"]
    assert state.place == ""
    assert state.last is not None
    assert state.last.ended - state.last.began == 10.0


async def test_an_interrupted_pass_keeps_its_place(rows: MemoryPassRows, clock: ManualClock) -> None:
    seen: list[str] = []

    async def work(progress: PassProgress) -> None:
        seen.append(progress.state.place)
        if len(seen) < 3:
            progress.count("seen")
            await progress.reached(f"place-{len(seen)}")
            raise PassInterrupted("the store is away")

    passes = keeper(rows, clock)
    for _ in range(3):
        clock.seconds += 10
        state = await passes.run("name", work, due=lambda state: state.due(clock.now().timestamp(), 1000))
    assert seen == ["", "place-1", "place-2"]
    assert state.last is not None
    assert state.last.counts == {"seen": 2}
    assert state.last.ended - state.last.began == 20.0


async def test_what_fails_is_raised_and_goes_on_from_the_last_save(rows: MemoryPassRows, clock: ManualClock) -> None:
    async def work(progress: PassProgress) -> None:
        await progress.begin_phase("second")
        raise RuntimeError("broken")

    with pytest.raises(RuntimeError, match="broken"):
        await keeper(rows, clock).run("name", work, due=always)
    state = PassState.of(rows.cursor)
    assert (state.phase, state.last) == ("second", None)
    assert rows.holder == ""


async def test_another_holder_keeps_it_from_beginning(rows: MemoryPassRows, clock: ManualClock) -> None:
    rows.steal("another")

    async def work(_progress: PassProgress) -> None:
        raise AssertionError("must not run")

    assert (await keeper(rows, clock).run("name", work, due=always)).began is None


async def test_options_hold_for_the_pass_that_was_asked_for(rows: MemoryPassRows, clock: ManualClock) -> None:
    seen: list[dict[str, bool]] = []

    async def work(progress: PassProgress) -> None:
        seen.append(dict(progress.state.options))

    passes = keeper(rows, clock)
    assert await request_pass(rows, "name", "a command", {"remove_orphans": True})
    assert await request_pass(rows, "name", "another"), "asked twice"
    assert rows.holder == ""
    await passes.run("name", work, due=always)
    await passes.run("name", work, due=always)
    assert seen == [{"remove_orphans": True}, {}]


async def test_a_cancelled_pass_gives_its_lease_back(rows: MemoryPassRows, clock: ManualClock) -> None:
    begun = asyncio.Event()

    async def work(progress: PassProgress) -> None:
        await progress.begin_phase("waiting")
        begun.set()
        await asyncio.Event().wait()

    running = asyncio.create_task(keeper(rows, clock).run("name", work, due=always))
    await begun.wait()
    assert not await request_pass(rows, "name", "a command"), "under way"
    running.cancel()
    await asyncio.gather(running, return_exceptions=True)
    assert rows.holder == ""
    assert PassState.of(rows.cursor).phase == "waiting"
