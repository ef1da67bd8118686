"""A pytest plugin that decides which target runs a test, and in which order.

Tests outside the quick tiers are marked `slow`. The `long` tests are dealt into slices of equal cost, and `--slice`
keeps one of them. A file named `proof_of_*.py` belongs to `make proof`, and only its tests that are marked `long` also
run here.

Slices are dealt from the collected tests, so adding a path changes them. `--record-costs` saves the durations in
`long_test_costs.txt`, and a test without one counts as the median.
"""

from __future__ import annotations

import argparse
import math
import re
import statistics
from collections import defaultdict
from collections.abc import Iterable, Mapping
from pathlib import Path

import pytest
from xdist.remote import Producer
from xdist.scheduler import LoadFileScheduling

QUICK_TIERS = ("conformance", "property", "tidy", "unit")
"""The directories of quick tests. The Makefile lists them too, and a tidy test compares the two lists."""
SLICES = 96
"""More slices would save little, because a dozen tests already cost more than an equal share."""
COSTS = Path(__file__).with_name("long_test_costs.txt")
_COSTS_HEADER = "# The seconds of each long test, written by `make test-long ARGS=--record-costs`.\n"
_SHORTEST_HASH = 7
_QUICK_DIRECTORIES = tuple(Path(__file__).parents[1] / tier for tier in QUICK_TIERS)


def read_costs() -> dict[str, float]:
    """Return the recorded seconds of each long test."""
    lines = (line.partition(" ") for line in COSTS.read_text().splitlines() if not line.startswith("#"))
    return {test: float(seconds) for seconds, _, test in lines}


def slice_of(tests: Iterable[str], number: int, costs: Mapping[str, float]) -> list[str]:
    """Deal the tests from the most expensive down, each to the cheapest slice. An unknown cost counts as the median."""
    median = statistics.median(costs.values() or [1])
    slices: list[list[str]] = [[] for _ in range(SLICES)]
    totals = [0.0] * SLICES
    for test in sorted(tests, key=lambda test: (-costs.get(test, median), test)):
        cheapest = totals.index(min(totals))
        slices[cheapest].append(test)
        totals[cheapest] += costs.get(test, median)
    return slices[number]


class _CostRecorder:
    def __init__(self) -> None:
        self._seconds: defaultdict[str, float] = defaultdict(float)
        self._incomplete: set[str] = set()

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if "long" in report.keywords:
            self._seconds[report.nodeid] += report.duration
            if not report.passed:
                self._incomplete.add(report.nodeid)

    def pytest_sessionfinish(self) -> None:
        costs = read_costs() | {test: each for test, each in self._seconds.items() if test not in self._incomplete}
        lines = [f"{math.ceil(seconds)} {test}\n" for test, seconds in sorted(costs.items())]
        COSTS.write_text("".join([_COSTS_HEADER, *lines]))


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("record_costs") and not hasattr(config, "workerinput"):
        config.pluginmanager.register(_CostRecorder())


def _slice_number(text: str) -> int:
    if re.fullmatch(r"[0-9a-fA-F]+", text) and (int(text, 16) < SLICES or len(text) >= _SHORTEST_HASH):
        return int(text, 16) % SLICES
    raise argparse.ArgumentTypeError(
        f"{text!r} is not a slice. Give a commit hash or a hexadecimal number from 0 to {SLICES - 1:x}."
    )


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--slice",
        type=_slice_number,
        metavar="HASH",
        help=f"of the long tests, run only the one slice in {SLICES} that this hexadecimal number selects",
    )
    parser.addoption("--record-costs", action="store_true", help=f"save the durations of long tests in {COSTS.name}")


def pytest_report_header(config: pytest.Config) -> list[str]:
    number = config.getoption("slice")
    return [] if number is None else [f"slice of the long tests: SLICE={number:x}"]


def pytest_itemcollected(item: pytest.Item) -> None:
    """Mark slow tests before `-m` selects by marker."""
    is_quick = any(item.path.is_relative_to(directory) for directory in _QUICK_DIRECTORIES)
    if item.get_closest_marker("long") or not (is_quick or item.path.name.startswith("proof_of_")):
        item.add_marker(pytest.mark.slow)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Keep one slice of the long tests, and move the files that take longest to the front."""
    if (number := config.getoption("slice")) is not None:
        long = {item.nodeid for item in items if item.get_closest_marker("long")}
        others = long.difference(slice_of(long, number, read_costs()))
        config.hook.pytest_deselected(items=[item for item in items if item.nodeid in others])
        items[:] = [item for item in items if item.nodeid not in others]
    # Parallel processes take the files in order. If the last ones are short, neither waits long for the other.
    first = {item.path for item in items if item.get_closest_marker("long") or "upgrade" in item.path.parts}
    # The model's drives may be in memory, so it runs before the nodes that other tests share have accumulated.
    items.sort(key=lambda item: (item.path.parent.name != "model", item.path not in first))


class _BrowserTestsTogether(LoadFileScheduling):
    """Gives all browser tests to one process. Each process would otherwise keep a node and Chromium running."""

    def _split_scope(self, nodeid: str) -> str:
        return "tests/browser" if nodeid.startswith("tests/browser/") else super()._split_scope(nodeid)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Producer) -> LoadFileScheduling | None:
    return _BrowserTestsTogether(config, log) if config.getoption("dist") == "loadfile" else None
