"""A pytest plugin that gives all random tests of a run one seed, and prints the command that repeats a failure.

The seed is `TEST_SEED`, or a new one if that variable is not set. It repeats a test's choices, but not the scheduling
of its threads and processes.
"""

from __future__ import annotations

import os
import random
import secrets
import shlex
from collections.abc import Generator, Iterator

import pytest

SEED_VARIABLE = "TEST_SEED"


def run_seed() -> str:
    """Return the seed of this run. It is kept in the environment, so that parallel test processes share it."""
    if not os.environ.get(SEED_VARIABLE):
        os.environ[SEED_VARIABLE] = secrets.token_hex(4)
    return os.environ[SEED_VARIABLE]


def further_seeds() -> Iterator[str]:
    """Yield the seeds of a proof's histories without end. They follow from the seed of the run."""
    chance = random.Random(run_seed())
    while True:
        yield chance.randbytes(4).hex()


def repeat_command(item: pytest.Item) -> str:
    directory = f" TMPDIR={shlex.quote(os.environ['TMPDIR'])}" if os.environ.get("TMPDIR") else ""
    return f"{SEED_VARIABLE}={shlex.quote(run_seed())}{directory} .venv/bin/pytest {shlex.quote(item.nodeid)}"


@pytest.fixture
def seed(request: pytest.FixtureRequest) -> str:
    """The seed for a test's `random.Random`."""
    print(f"\nSeed {run_seed()}. To repeat this test: {repeat_command(request.node)}")
    return run_seed()


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config: pytest.Config) -> None:
    """Pass the seed to Hypothesis, whose plugin reads its option afterwards."""
    seed = run_seed()
    if config.option.hypothesis_seed is None:
        config.option.hypothesis_seed = seed


def pytest_report_header() -> str:
    return f"seed: {SEED_VARIABLE}={run_seed()}"


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed:
        report.sections.append(("To repeat this test", repeat_command(item)))
    return report
