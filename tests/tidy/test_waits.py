"""Tests that wait give a busy machine its time: one that is slow for a moment must not fail a whole run."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from pathlib import Path

from tests.support.waiting import PATIENCE_SECONDS
from tests.tidy import repository

WAITS = {"wait_until", "until"}


def short_waits(path: Path) -> Iterator[str]:
    for node in ast.walk(repository.tree(path)):
        if not isinstance(node, ast.Call):
            continue
        named = node.func.id if isinstance(node.func, ast.Name) else getattr(node.func, "attr", "")
        bounds = [*node.args[2:3], *(keyword.value for keyword in node.keywords if keyword.arg == "seconds")]
        for bound in bounds if named in WAITS else ():
            if isinstance(bound, ast.Constant) and bound.value < PATIENCE_SECONDS:
                yield f"{path}:{node.lineno} waits {bound.value} s"


def test_nobody_waits_for_less_than_a_busy_machine_may_take() -> None:
    """Proofs, which `make test-slow` leaves out, may hold the product to its times."""
    tests = [path for path in repository.python_files() if repository.is_test(path) and path.stem[:9] != "proof_of_"]
    found = [wait for path in tests for wait in short_waits(path)]
    assert not found, "leave out the bound: " + ", ".join(found)
