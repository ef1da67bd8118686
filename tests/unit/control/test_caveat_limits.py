"""Caveats have limits on time and memory, and end with their caller."""

from __future__ import annotations

import asyncio
import threading
from typing import Any

import pytest

from control.relations import caveat_budget, checks
from control.relations.adapter import DjangoRelations
from control.relations.caveat_checks import caveat_evaluator
from dataplane.errors import InvalidArgument, OverLimit
from dataplane.relations.caveats import evaluate_caveat
from dataplane.relations.relationship import parse_relationship
from dataplane.relations.schema import Caveat
from dataplane.relations.schema_parser import parse_schema
from tests.support.waiting import until

SCHEMA = parse_schema("caveat apart(items list<int>) { items.all(x, items.all(y, x != y + 5000)) || true }")
RELATIONSHIP = parse_relationship("doc:a#reader@user:ann[apart]")
VALUES = {"items": list(range(2_000)), "text": "a" * 500_000}


def holds(expression: str, **values: Any) -> bool | None:
    caveat = Caveat("tested", {"items": "list<int>", "text": "string", "absent": "bool"}, expression)
    return evaluate_caveat(caveat, {}, VALUES | values).holds


def test_time_is_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(caveat_budget, "MAX_CAVEAT_SECONDS", 0.05)
    with pytest.raises(OverLimit, match="shorter lists"):
        caveat_evaluator(SCHEMA, VALUES)(RELATIONSHIP)


@pytest.mark.parametrize(
    "expression",
    ["+".join(["text"] * 100), "items.map(x, items)", "items.map(x, bytes(text))", f"[{'text,' * 100} text]"],
    ids=["sum", "shared", "copies", "literal"],
)
def test_computed_values_are_limited(expression: str) -> None:
    with pytest.raises(OverLimit, match="builds more than"):
        holds(f"size({expression}) > 0")


def test_given_values_are_limited() -> None:
    assert holds("7 in items && text.matches('^a+$')")
    with pytest.raises(OverLimit, match="Pass fewer"):
        holds("7 in items", items=[7] * 40_000)
    with pytest.raises(OverLimit, match="too complex"):
        holds("text.matches('(a|b){1000}c')")


@pytest.mark.parametrize("expression", ["text * 1000000", "'%999999999999d' % 1"])
def test_arithmetic_does_not_enlarge_strings(expression: str) -> None:
    with pytest.raises(InvalidArgument, match="overload"):
        holds(f"size({expression}) > 0", absent=True)


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        (" && ".join(["absent"] * 100), None),
        ("items.all(x, absent)", None),
        ("items.exists(x, absent)", None),
        ("items.all(x, absent && x < 99)", False),
        ("items.exists(x, absent || x == 99)", True),
    ],
    ids=["chain", "all", "exists", "all decided", "exists decided"],
)
def test_errors_do_not_accumulate(expression: str, expected: bool | None) -> None:
    assert holds(expression, items=list(range(100)), text="") is expected


async def test_slow_checks_leave_a_thread_and_end_with_their_callers(monkeypatch: pytest.MonkeyPatch) -> None:
    running: set[int] = set()

    def check_all(tenant_id: int, _questions: object) -> list[Any]:
        running.add(threading.get_ident())
        try:
            evaluate = caveat_evaluator(SCHEMA, VALUES if tenant_id == 1 else {"items": [1]})
            return [evaluate(RELATIONSHIP).holds]
        finally:
            running.remove(threading.get_ident())

    monkeypatch.setattr(caveat_budget, "MAX_CAVEAT_SECONDS", 60.0)
    monkeypatch.setattr(checks, "check_all", check_all)
    relations = DjangoRelations()
    slow = [asyncio.create_task(relations.check(1, [])) for _ in range(8)]
    try:
        await until(lambda: len(running) >= 3)
        assert await relations.check(2, []) == [True]
        assert not any(task.done() for task in slow)
    finally:
        for task in slow:
            task.cancel()
    await asyncio.gather(*slow, return_exceptions=True)
    await until(lambda: not running)
    relations.close()
