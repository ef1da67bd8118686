"""The ballast occupies real space, also on a file system that allocates nothing in advance."""

from __future__ import annotations

import os
import zlib
from pathlib import Path

import pytest

from anvil_durability.databases.ballast import BALLAST_BYTES, ensure_ballast


@pytest.mark.parametrize("is_left_over", [False, True])
def test_a_sparse_ballast_is_filled_with_incompressible_bytes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_left_over: bool
) -> None:
    # This is all that ZFS does.
    monkeypatch.setattr(os, "posix_fallocate", lambda descriptor, _, length: os.ftruncate(descriptor, length))
    ballast = tmp_path / "ballast"
    if is_left_over:
        ballast.touch()
        os.truncate(ballast, BALLAST_BYTES)
    ensure_ballast(tmp_path)
    content = ballast.read_bytes()
    assert len(content) == BALLAST_BYTES
    assert len(zlib.compress(content[-100_000:])) > 100_000
    ensure_ballast(tmp_path)
    assert ballast.read_bytes() == content
