"""The crash proof in short; `make crash` runs it long. A failure names the seed: the same one draws the same."""

from __future__ import annotations

import random
from pathlib import Path

import pytest

from tests.faults.crash_rounds import CrashRounds, run, store_paths

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1200)]


@pytest.mark.parametrize(("stores", "rounds"), [(6, 2), pytest.param(1, 1, marks=pytest.mark.long)])
def test_what_was_acknowledged_survives_kills(tmp_path: Path, stores: int, rounds: int) -> None:
    seed = str(random.SystemRandom().randrange(1 << 32))
    report = run(CrashRounds(store_paths(tmp_path, stores), seed=seed), rounds)
    assert not report.problems, f"seed {seed}: " + "\n".join(report.problems)
    assert sum(report.kills.values()) == rounds
    assert report.acknowledged() > 0
