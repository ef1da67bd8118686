"""The first histories of `make proof NAME=file-histories`, and proof that their checks detect faults."""

from __future__ import annotations

from pathlib import Path

import pytest

pytest.importorskip("apsw")

from tests.faults.file_histories import live_through

LONG_SEEDS = [pytest.param(seed, marks=pytest.mark.long) for seed in range(12, 40)]


@pytest.mark.parametrize("seed", [*range(12), 8501, *LONG_SEEDS])
def test_all_files_end_equal_and_no_note_is_lost(seed: int, tmp_path: Path) -> None:
    live_through("notes", seed, tmp_path)


@pytest.mark.parametrize("seed", [*range(4), *LONG_SEEDS])
def test_no_value_is_lost_or_misplaced_across_migrations(seed: int, tmp_path: Path) -> None:
    live_through("shop", seed, tmp_path)


@pytest.mark.parametrize(
    ("disabled", "finding"),
    [
        ("base_copy.add_conflicts", "neither in the file nor in a conflict list"),
        ("merging.renumbering.redirect_references", "parent"),
        pytest.param("rebase.dropped_changes", "neither in the file nor in a conflict list", marks=pytest.mark.long),
    ],
)
def test_a_broken_engine_is_detected(
    disabled: str, finding: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(f"anvil.personaldb.engine.{disabled}", lambda *_: [])
    with pytest.raises(AssertionError, match=finding):
        for seed in range(20):
            (folder := tmp_path / str(seed)).mkdir()
            live_through("shop", seed, folder)
