"""Every fail point stands in the code, and a test kills a process there."""

from __future__ import annotations

import ast

from dataplane.runtime.failpoints import FAILPOINTS
from tests.faults.kill_cases import REGION_POINTS, REPLICATION_POINTS, UPGRADE_POINTS, covered
from tests.model.crash_steps import POINTS
from tests.tidy import repository


def places() -> dict[str, list[str]]:
    """Where `hit` is called with which name."""
    found: dict[str, list[str]] = {}
    for path in repository.package_files():
        if path.suffix != ".py":
            continue
        for node in ast.walk(repository.tree(path)):
            called = getattr(node, "func", None)
            if isinstance(node, ast.Call) and (getattr(called, "id", "") or getattr(called, "attr", "")) == "hit":
                [name] = node.args
                assert isinstance(name, ast.Constant), f"{path}:{node.lineno}: a fail point is named by a literal"
                found.setdefault(str(name.value), []).append(f"{path}:{node.lineno}")
    return found


def test_every_fail_point_stands_in_the_code() -> None:
    assert places().keys() == FAILPOINTS.keys()


def test_a_test_kills_at_every_fail_point() -> None:
    assert covered() == FAILPOINTS.keys(), "tests/faults/kill_cases.py has a case for each name"


def test_a_proof_cuts_the_power_at_every_fail_point() -> None:
    missing = FAILPOINTS.keys() - {*POINTS, *REGION_POINTS, *REPLICATION_POINTS, *UPGRADE_POINTS}
    assert not missing, "Add an activity that reaches them to tests/model/crash_steps.py."
