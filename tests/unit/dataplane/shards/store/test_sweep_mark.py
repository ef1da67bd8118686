"""What a store remembers of its last sweep: it is never set back, and what cannot be read is nothing."""

from __future__ import annotations

from pathlib import Path

import pytest

from dataplane.shards.store.sweep_mark import MARK_FILE, advance_mark, read_mark


def test_the_mark_never_decreases(tmp_path: Path) -> None:
    assert read_mark(tmp_path) is None
    advance_mark(tmp_path, 100.5)
    assert read_mark(tmp_path) == 100.5
    advance_mark(tmp_path, 99.0)
    assert read_mark(tmp_path) == 100.5
    advance_mark(tmp_path, 101.0)
    assert read_mark(tmp_path) == 101.0
    assert [file.name for file in tmp_path.iterdir()] == [MARK_FILE]


@pytest.mark.parametrize("content", [b"", b"{}", b"[]", b"null", b'{"ended": "never"}', b"\xff"])
def test_an_unreadable_mark_is_treated_as_absent(tmp_path: Path, content: bytes) -> None:
    (tmp_path / MARK_FILE).write_bytes(content)
    assert read_mark(tmp_path) is None
    advance_mark(tmp_path, 7.0)
    assert read_mark(tmp_path) == 7.0


def test_advancing_the_mark_of_a_missing_store_fails(tmp_path: Path) -> None:
    with pytest.raises(OSError, match="away"):
        advance_mark(tmp_path / "away", 7.0)
