"""Directories made to last: every new name is synced into its parent, above before below."""

from __future__ import annotations

import errno
import os
import time
from pathlib import Path

import pytest

from dataplane.shards.store.durable_directory import LEFTOVER_SECONDS, make_durable_directory, remove_leftovers


@pytest.fixture
def events(monkeypatch: pytest.MonkeyPatch) -> list[tuple[str, str]]:
    """What is made and what is synced, in order."""
    found: list[tuple[str, str]] = []
    real = os.mkdir

    def mkdir(path: Path, mode: int = 0o777) -> None:
        real(path, mode)
        found.append(("made", str(path)))

    monkeypatch.setattr(os, "mkdir", mkdir)
    monkeypatch.setattr(os, "fsync", lambda fd: found.append(("synced", os.readlink(f"/proc/self/fd/{fd}"))))
    return found


def test_each_level_is_synced_before_the_next_is_made(tmp_path: Path, events: list[tuple[str, str]]) -> None:
    make_durable_directory(tmp_path / "a" / "b", 0o700)
    assert events == [
        ("synced", str(tmp_path.parent)),
        ("made", str(tmp_path / "a")),
        ("synced", str(tmp_path)),
        ("made", str(tmp_path / "a" / "b")),
        ("synced", str(tmp_path / "a")),
    ]
    assert (tmp_path / "a" / "b").stat().st_mode & 0o777 == 0o700


def test_an_existing_directory_is_synced_into_its_parent(tmp_path: Path, events: list[tuple[str, str]]) -> None:
    """He may have been killed before he could."""
    make_durable_directory(tmp_path)
    assert events == [("synced", str(tmp_path.parent))]


def test_einval_from_syncing_an_existing_parent_is_ignored(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(_: int) -> None:
        raise OSError(errno.EINVAL, "Invalid argument")

    monkeypatch.setattr(os, "fsync", refuse)
    make_durable_directory(tmp_path)


def test_an_io_error_during_sync_is_raised(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(_: int) -> None:
        raise OSError(errno.EIO, "Input/output error")

    monkeypatch.setattr(os, "fsync", fail)
    with pytest.raises(OSError, match="Input/output"):
        make_durable_directory(tmp_path / "new")


def test_a_file_at_the_directory_path_is_refused(tmp_path: Path) -> None:
    (tmp_path / "taken").write_text("")
    with pytest.raises(OSError, match="taken"):
        make_durable_directory(tmp_path / "taken")


def test_only_old_leftovers_are_removed(tmp_path: Path) -> None:
    for name in ("store.json.old", "store.json.new", "store.json"):
        (tmp_path / name).write_text("")
    past = time.time() - LEFTOVER_SECONDS - 1
    for name in ("store.json.old", "store.json"):
        os.utime(tmp_path / name, (past, past))
    remove_leftovers(tmp_path, "store.json.*")
    assert sorted(file.name for file in tmp_path.iterdir()) == ["store.json", "store.json.new"]
