"""Shared directory syncs: a sync that began before the rename does not count for it."""

from __future__ import annotations

import os
import threading
from pathlib import Path

import pytest

from dataplane.shards.store.directory_sync import DirectorySync


class GatedSync:
    """Stands in for the system call; each sync waits until the test lets it go."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.begun = threading.Semaphore(0)
        self.go_on = threading.Semaphore(0)
        self.count = 0
        self.failures: dict[int, OSError] = {}
        monkeypatch.setattr(os, "fsync", self)

    def __call__(self, _descriptor: int) -> None:
        self.count += 1
        mine = self.count
        self.begun.release()
        assert self.go_on.acquire(timeout=10)
        if mine in self.failures:
            raise self.failures[mine]


def in_thread(sync: DirectorySync, path: str, failures: list[OSError]) -> threading.Thread:
    def run() -> None:
        try:
            sync.sync(path)
        except OSError as error:
            failures.append(error)

    thread = threading.Thread(target=run)
    thread.start()
    return thread


def wait_for_users(sync: DirectorySync, path: str, users: int) -> None:
    with sync._changed:
        pass
    deadline = threading.Event()
    for _ in range(10_000):
        with sync._changed:
            if path in sync._states and sync._states[path].users == users:
                return
        deadline.wait(0.001)
    raise AssertionError("the threads did not come")


def test_callers_arriving_during_a_sync_share_the_next_one(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    gate, sync, failures = GatedSync(monkeypatch), DirectorySync(), []
    first = in_thread(sync, str(tmp_path), failures)
    assert gate.begun.acquire(timeout=10)
    late = [in_thread(sync, str(tmp_path), failures) for _ in range(5)]
    wait_for_users(sync, str(tmp_path), 6)
    gate.go_on.release()
    first.join(10)
    assert gate.begun.acquire(timeout=10)
    assert all(thread.is_alive() for thread in late)
    gate.go_on.release()
    for thread in late:
        thread.join(10)
    assert gate.count == 2
    assert failures == []
    assert sync._states == {}


def test_a_failed_sync_raises_only_for_its_own_waiters(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    gate, sync = GatedSync(monkeypatch), DirectorySync()
    gate.failures[2] = OSError(5, "Input/output error")
    first_failures: list[OSError] = []
    late_failures: list[OSError] = []
    first = in_thread(sync, str(tmp_path), first_failures)
    assert gate.begun.acquire(timeout=10)
    late = [in_thread(sync, str(tmp_path), late_failures) for _ in range(3)]
    wait_for_users(sync, str(tmp_path), 4)
    gate.go_on.release(2)
    for thread in [first, *late]:
        thread.join(10)
    assert (len(first_failures), len(late_failures)) == (0, 3)


def test_a_later_successful_sync_does_not_hide_an_earlier_failure(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """What was changed before a sync failed may be lost, though a later sync finds nothing to do and succeeds."""
    gate, sync = GatedSync(monkeypatch), DirectorySync()
    gate.failures[1] = OSError(5, "Input/output error")
    gate.go_on.release(3)
    path = str(tmp_path)
    with sync.changing(path) as changed_before:
        with pytest.raises(OSError, match="Input/output"):
            sync.sync(path)
        with sync.changing(path) as changed_after:
            changed_after.sync()
        with pytest.raises(OSError, match="Input/output"):
            changed_before.sync()
    sync.sync(path)
    assert sync._states == {}


def test_a_recreated_directory_gets_a_new_descriptor(tmp_path: Path) -> None:
    sync, leaf = DirectorySync(), tmp_path / "leaf"
    leaf.mkdir()
    with sync.changing(str(leaf)) as old:
        leaf.rmdir()
        leaf.mkdir()
        with sync.changing(str(leaf)) as stale:
            with pytest.raises(FileNotFoundError):
                os.mkdir("lost", dir_fd=stale.descriptor)
            sync.forget(str(leaf))
            with sync.changing(str(leaf)) as new:
                os.mkdir("kept", dir_fd=new.descriptor)
                new.sync()
        old.sync()
    assert os.listdir(leaf) == ["kept"]
    assert sync._states == {}


def test_concurrent_writers_share_one_directory_descriptor(tmp_path: Path) -> None:
    sync = DirectorySync()
    with sync.changing(str(tmp_path)) as one, sync.changing(str(tmp_path)) as other:
        assert one.descriptor == other.descriptor
        shared = one.descriptor
    with pytest.raises(OSError, match="Bad file descriptor"):
        os.fstat(shared)


def test_directories_do_not_wait_for_each_other(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    gate, sync, failures = GatedSync(monkeypatch), DirectorySync(), []
    paths = [tmp_path / "a", tmp_path / "b"]
    for path in paths:
        path.mkdir()
    threads = [in_thread(sync, str(path), failures) for path in paths]
    assert gate.begun.acquire(timeout=10)
    assert gate.begun.acquire(timeout=10)
    gate.go_on.release(2)
    for thread in threads:
        thread.join(10)


def test_a_real_directory_is_synced(tmp_path: Path) -> None:
    sync = DirectorySync()
    sync.sync(str(tmp_path))
    with pytest.raises(FileNotFoundError):
        sync.sync(str(tmp_path / "missing"))
    assert sync._states == {}
