"""A short run of the search proof. `make proof NAME=search` runs more rounds."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.faults.crash_targets import Target
from tests.faults.search_rounds import SearchRounds

pytestmark = [pytest.mark.long, pytest.mark.slow, pytest.mark.timeout(900)]


def test_index_and_bucket_agree_after_kills(tmp_path: Path, seed: str) -> None:
    with SearchRounds([tmp_path / "d1"], seed=seed) as proof:
        proof.round(1, [Target.WORKER, Target.POSTGRES], loses=False)
        proof.round(2, [Target.BACKEND], loses=True)
        assert not proof.report.problems, "\n".join(proof.report.problems)
        assert proof.report.acknowledged() > 0
