"""Bytes shared by many: order, bounds of the line, and nothing lost to those who give up."""

from __future__ import annotations

import asyncio

import pytest

from dataplane.errors import Overloaded
from dataplane.runtime.budget import ByteBudget
from tests.support.requesters import start_as


async def settle() -> None:
    for _ in range(3):
        await asyncio.sleep(0)


async def test_what_fits_is_taken_at_once_and_given_back() -> None:
    budget = ByteBudget("tests", 10)
    assert await budget.take(6) == 6
    assert await budget.take(4) == 4
    assert budget.try_take(1) == 0
    budget.give(4)
    assert budget.try_take(3) == 3
    assert budget.used_bytes == 9


async def test_more_than_there_is_counts_as_all_of_it() -> None:
    budget = ByteBudget("tests", 10)
    taken = await budget.take(1000)
    assert taken == 10
    budget.give(taken)
    assert budget.used_bytes == 0


async def test_nothing_costs_nothing_even_when_all_is_taken() -> None:
    budget = ByteBudget("tests", 10, max_waiting=0)
    await budget.take(10)
    assert await budget.take(0) == 0


async def test_those_who_wait_are_served_in_order() -> None:
    budget = ByteBudget("tests", 10)
    await budget.take(10)
    served: list[int] = []

    async def ask(count: int) -> None:
        served.append(await budget.take(count))

    tasks = [asyncio.create_task(ask(count)) for count in (8, 1, 5)]
    await settle()
    assert (served, budget.waiting) == ([], 3)
    assert budget.try_take(1) == 0, "who waits goes first"
    budget.give(2)
    await settle()
    assert served == [], "the first does not fit yet, and the small one behind it has to wait"
    budget.give(7)
    await settle()
    assert served == [8, 1]
    budget.give(8)
    await asyncio.gather(*tasks)
    assert served == [8, 1, 5]
    assert budget.used_bytes == 1 + 1 + 5


async def test_the_line_is_bounded_in_length() -> None:
    budget = ByteBudget("tests", 10, max_waiting=1)
    await budget.take(10)
    waiting = asyncio.create_task(budget.take(1))
    await settle()
    with pytest.raises(Overloaded, match="tests"):
        await budget.take(1)
    budget.give(10)
    assert await waiting == 1


async def test_the_line_is_bounded_in_time() -> None:
    budget = ByteBudget("tests", 10, wait_seconds=0.02)
    await budget.take(10)
    with pytest.raises(Overloaded, match="tests"):
        await budget.take(1)
    assert budget.waiting == 0
    budget.give(10)
    assert budget.used_bytes == 0


async def test_who_gives_up_makes_way() -> None:
    budget = ByteBudget("tests", 10)
    await budget.take(8)
    large = asyncio.create_task(budget.take(5))
    small = asyncio.create_task(budget.take(2))
    await settle()
    large.cancel()
    assert await small == 2
    await asyncio.wait([large])
    assert large.cancelled()
    assert budget.used_bytes == 10


async def test_who_is_served_in_the_moment_of_giving_up_gives_back() -> None:
    budget = ByteBudget("tests", 10)
    await budget.take(10)
    waiting = asyncio.create_task(budget.take(4))
    await settle()
    budget.give(10)
    waiting.cancel()
    await asyncio.wait([waiting])
    assert waiting.cancelled()
    assert budget.used_bytes == 0


def test_a_budget_of_nothing_is_a_mistake() -> None:
    with pytest.raises(ValueError, match="0 bytes"):
        ByteBudget("tests", 0)


async def test_parties_take_turns() -> None:
    """One has many wishes in the line before the other comes."""
    budget = ByteBudget("tests", 10)
    await budget.take(10)
    served: list[str] = []

    async def ask(party: str) -> None:
        await budget.take(10)
        served.append(party)
        budget.give(10)

    many = [start_as("many", ask("many")) for _ in range(5)]
    await asyncio.sleep(0)
    one = start_as("one", ask("one"))
    await asyncio.sleep(0)
    budget.give(10)
    await asyncio.gather(*many, one)
    assert served.index("one") == 1


async def test_no_party_fills_the_line() -> None:
    budget = ByteBudget("tests", 10, max_waiting=16)
    await budget.take(10)
    waiting = [start_as("many", budget.take(1)) for _ in range(20)]
    await asyncio.sleep(0)
    assert budget.waiting == 14
    waiting.append(start_as("one", budget.take(1)))
    await asyncio.sleep(0)
    assert budget.waiting == 15
    for task in waiting:
        task.cancel()
    outcomes = await asyncio.gather(*waiting, return_exceptions=True)
    assert sum(isinstance(outcome, Overloaded) for outcome in outcomes) == 6
    assert budget.waiting == 0
