"""The reference model accepts only what may have happened, and a failing sequence shrinks to its cause."""

from __future__ import annotations

import time
from dataclasses import replace

import pytest

from tests.model.driver import shrink
from tests.model.reference import PLAIN, Model, Name, Piece, Version, Violation
from tests.model.steps import KINDS, draw_steps, parse_steps

A, B = Name(PLAIN, "a"), Name(PLAIN, "b")
OLD, NEW = ((Version(id="null", etag=str(seed)).holding(Piece(seed, 10)),) for seed in (1, 2))


def model_after(*changes: dict[Name, tuple[Version, ...]]) -> Model:
    model = Model()
    for change in changes:
        model.commit(change, time.time())
    return model


@pytest.mark.parametrize(
    "seen", [{}, {A: NEW}, {A: OLD, B: OLD}, {A: (replace(OLD[0], tag="x"),)}, {A: (replace(OLD[0], is_lost=True),)}]
)
def test_any_difference_is_a_violation(seen: dict[Name, tuple[Version, ...]]) -> None:
    model_after({A: OLD}).compare({A: OLD})
    with pytest.raises(Violation):
        model_after({A: OLD}).compare(seen)


@pytest.mark.parametrize(("keys", "is_atomic"), [([A], True), ([B], True), ([A, B], False), ([], False)])
def test_an_unanswered_rename_happens_whole_or_not_at_all(keys: list[Name], is_atomic: bool) -> None:
    model = model_after({A: OLD})
    model.doubt({A: (), B: OLD}, time.time())
    if is_atomic:
        model.compare(dict.fromkeys(keys, OLD))
        assert list(model.state) == keys
    else:
        with pytest.raises(Violation):
            model.compare(dict.fromkeys(keys, OLD))


def test_a_restore_must_be_of_one_instant_in_its_period() -> None:
    changes = {A: OLD, B: OLD}, {A: NEW}, {A: ()}, {B: NEW}
    model_after(*changes).go_back({A: NEW, B: OLD}, 0, time.time())
    with pytest.raises(Violation, match="no instant"):
        model_after(*changes).go_back({A: OLD, B: NEW}, 0, time.time())
    with pytest.raises(Violation, match="differ"):
        model_after(*changes).go_back({A: NEW, B: OLD}, time.time(), time.time())


def test_seeds_repeat_and_reach_every_step() -> None:
    assert draw_steps("1", is_concurrent=False) == draw_steps("1", is_concurrent=False)
    sequences = (draw_steps(str(seed), is_concurrent=seed % 2 == 0) for seed in range(200))
    assert {step.name for steps in sequences for step in steps} == KINDS.keys()


def test_a_failure_shrinks_to_the_steps_that_cause_it() -> None:
    cause = parse_steps("put:12345 pack:12345")
    steps = draw_steps("1", is_concurrent=False)
    steps = [*steps[:30], cause[0], *steps[30:], cause[1]]
    assert shrink(steps, lambda shorter: set(cause) <= set(shorter), 600) == cause
