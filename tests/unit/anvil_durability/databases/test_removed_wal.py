"""A WAL segment that a session holds open gives up its space once it is removed, and never before."""

from __future__ import annotations

import os
from contextlib import closing
from pathlib import Path

from anvil_durability.databases.removed_wal import RemovedSegments


def test_only_segments_without_a_name_are_freed(tmp_path: Path) -> None:
    (wal := tmp_path / "pg_wal").mkdir()
    removed, recycled, moved, current, future = (wal / f"{number:024X}" for number in range(5))
    for path in (removed, recycled, moved, current):
        path.write_bytes(b"records")
    with removed.open("rb") as session, closing(RemovedSegments(wal)) as segments:
        segments.sweep()
        removed.unlink()
        recycled.rename(future)
        moved = moved.rename(tmp_path / "set-aside")
        segments.sweep()
        assert os.fstat(session.fileno()).st_size == 0
    assert {path.read_bytes() for path in (moved, current, future)} == {b"records"}
