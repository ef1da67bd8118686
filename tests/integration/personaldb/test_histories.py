"""The first histories of `make file-histories`."""

from __future__ import annotations

from pathlib import Path

import pytest

pytest.importorskip("apsw")

from tests.faults.file_histories import live_through


@pytest.mark.parametrize(
    "seed", [*range(12), 8501, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(12, 40))]
)
def test_all_files_end_equal_and_no_note_is_lost(seed: int, tmp_path: Path) -> None:
    live_through(seed, tmp_path)
