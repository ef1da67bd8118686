"""Every test belongs to a target, and a failed random test can be repeated."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

from tests.support.seeds import SEED_VARIABLE
from tests.support.tiers import QUICK_TIERS, SLICES, slice_of
from tests.tidy import repository


def test_the_makefile_and_the_plugin_agree_on_the_quick_tiers() -> None:
    """Neither target would run the unmarked tests of a quick tier that the Makefile omits."""
    [listed] = re.findall(r"^QUICK_TIERS := (.*)$", repository.text(Path("Makefile")), re.MULTILINE)
    assert sorted(listed.split()) == sorted(f"tests/{tier}" for tier in QUICK_TIERS)


SAMPLE = f"""
import random

import pytest
from hypothesis import given, strategies

@pytest.mark.long
@pytest.mark.parametrize("number", range({2 * SLICES}))
def test_long(number): pass

def test_short(): pass

def test_random(seed):
    assert random.Random(seed).random() < 0

@given(strategies.integers())
def test_property(number):
    print("drew", number)
"""


def run_sample(folder: Path, *arguments: str, seed: str = "") -> str:
    """Run the sample tests with the project's plugins, and return the output."""
    (folder / "test_sample.py").write_text(SAMPLE)
    plugins = ["-p", "_hypothesis_pytestplugin", "-p", "tests.support.seeds", "-p", "tests.support.tiers"]
    environment = {"PYTHONPATH": str(repository.ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", SEED_VARIABLE: seed}
    environment["TMPDIR"] = str(folder)
    command = [sys.executable, "-m", "pytest", "-q", "-W", "ignore", *plugins, *arguments]
    done = subprocess.run(
        command, cwd=folder, env=os.environ | environment, capture_output=True, text=True, check=False
    )
    return done.stdout + done.stderr


def test_every_long_test_is_in_exactly_one_slice() -> None:
    tests = [f"test_{number}" for number in range(SLICES + 8)]
    assert sorted(test for number in range(SLICES) for test in slice_of(tests, number, {})) == sorted(tests)


def test_the_slices_cost_about_the_same() -> None:
    costs = {f"test_{number:03}": 300.0 if number % SLICES == 0 else 30.0 for number in range(10 * SLICES)}
    totals = [sum(map(costs.__getitem__, slice_of(costs, number, costs))) for number in range(SLICES)]
    assert max(totals) - min(totals) <= 30


def test_a_commit_selects_some_long_tests_and_all_others(tmp_path: Path) -> None:
    selected = re.findall(r"::(\w+)", run_sample(tmp_path, "--collect-only", "--slice", "bc251e18"))
    assert selected == ["test_long", "test_long", "test_short", "test_random", "test_property"]


def test_a_number_beyond_the_last_slice_is_refused(tmp_path: Path) -> None:
    assert f"'{SLICES:x}' is not a slice" in run_sample(tmp_path, "--collect-only", "--slice", f"{SLICES:x}")


def test_the_printed_command_repeats_the_random_values_of_a_failed_run(tmp_path: Path) -> None:
    def values(output: str) -> list[str]:
        return re.findall(r"(?:assert|drew) (-?[\d.]+)", output)

    first = run_sample(tmp_path, "-s", "-m", "not long")
    command = re.escape(f"TMPDIR={tmp_path} .venv/bin/pytest test_sample.py::test_random")
    [seed] = re.findall(rf"^TEST_SEED=(\w+) {command}$", first, re.MULTILINE)
    assert len(values(first)) > 50
    assert values(run_sample(tmp_path, "-s", "-m", "not long", seed=seed)) == values(first)
    assert values(run_sample(tmp_path, "-s", "-m", "not long")) != values(first)
