"""A short run of `make proof NAME=minio-histories`."""

from __future__ import annotations

import pytest

from tests.interop.minio_histories.history import MoveHistory


@pytest.mark.long
def test_a_history_with_a_return_to_minio_loses_and_revives_nothing(tmp_path_factory: pytest.TempPathFactory) -> None:
    history = MoveHistory("7", tmp_path_factory.mktemp("v"))  # This seed has four drives and two trips.
    history.run()
    assert all(history.counts[name] for name in ("compared version", "drive change", "revocation", "step at Anvil"))


@pytest.mark.long
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("history_seed", ["5f9435f7", "fd18d0e2"], ids=["decommission", "copy_onto_itself"])
def test_minio_changes_a_version_between_imports(tmp_path_factory: pytest.TempPathFactory, history_seed: str) -> None:
    MoveHistory(history_seed, tmp_path_factory.mktemp("v")).run()
