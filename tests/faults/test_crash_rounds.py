"""A short run of the crash proof. `make proof NAME=crash` runs more rounds."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.faults.crash_rounds import CrashRounds, run, store_paths
from tests.support.temporary_files import tmp_path_on_a_drive

__all__ = ["tmp_path_on_a_drive"]  # Flushes must take time, so that kills can interrupt them.
pytestmark = [pytest.mark.long, pytest.mark.slow, pytest.mark.timeout(1200)]


@pytest.mark.parametrize(("stores", "rounds"), [(6, 2), (1, 1)])
def test_acknowledged_writes_survive_kills(tmp_path: Path, stores: int, rounds: int, seed: str) -> None:
    report = run(CrashRounds(store_paths(tmp_path, stores), seed=seed), rounds)
    assert not report.problems, "\n".join(report.problems)
    assert sum(report.kills.values()) == rounds
    assert report.acknowledged() > 0
