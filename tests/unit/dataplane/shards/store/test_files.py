"""The files of a store: durable under their names, gone when discarded, honest about failures."""

from __future__ import annotations

import errno
import os
import shutil
import threading
from collections.abc import Callable
from pathlib import Path
from uuid import UUID

import pytest

from dataplane.erasure.stripes import SHARD_HEADER_BYTES
from dataplane.runtime import failpoints
from dataplane.shards.blob_ids import new_blob_id
from dataplane.shards.store import files as files_module
from dataplane.shards.store import layout
from dataplane.shards.store.files import StoreDirectory
from dataplane.shards.store.identity import NotAStore, prepare_store, read_identity
from dataplane.transport.base import ShardMissing, ShardUnreadable, StoreFailed, StoreFull
from tests.support.extensions import needs_extension

BLOB = UUID("01890a5d-ac96-774b-bcce-b302099a8057")
HEADER = b"h" * SHARD_HEADER_BYTES


@pytest.fixture
def store(tmp_path: Path) -> StoreDirectory:
    return StoreDirectory(1, tmp_path, prepare_store(tmp_path).id, reserve_bytes=0)


def published(store: StoreDirectory) -> list[Path]:
    return sorted(store.path.glob("shards/*/*/*"))


def temporary(store: StoreDirectory) -> list[Path]:
    return sorted(store.path.glob("tmp/*/*"))


def test_a_shard_is_published_whole(store: StoreDirectory) -> None:
    pending = store.create(BLOB, 3, 100)
    assert len(temporary(store)) == 1
    pending.append([b"frame ", memoryview(b"one")])
    pending.append([b", frame two"])
    assert published(store) == []
    pending.publish(HEADER)
    (file,) = published(store)
    assert file == store.path / "shards/0a/5d/01890a5d-ac96-774b-bcce-b302099a8057.3"
    assert file.read_bytes() == HEADER + b"frame one, frame two"
    assert temporary(store) == []
    assert file.stat().st_mode & 0o777 == 0o600


def test_a_store_that_takes_the_place_of_another_is_never_changed(tmp_path: Path) -> None:
    path = tmp_path / "drive"
    other = StoreDirectory(1, path, prepare_store(path).id, reserve_bytes=0)
    other.create(BLOB, 0, 100).publish(HEADER)
    path.rename(tmp_path / "other")
    store = StoreDirectory(1, path, prepare_store(path).id, reserve_bytes=0)
    unfinished = store.create(BLOB, 1, 100)
    path.rename(tmp_path / "own")
    (tmp_path / "other").rename(path)
    before = sorted(path.rglob("*"))

    with pytest.raises(StoreFailed, match="replaced during the write"):
        unfinished.publish(HEADER)
    with pytest.raises(StoreFailed, match="another store"):
        store.create(BLOB, 2, 100, whole=True).publish(HEADER)
    assert isinstance(store.delete([(BLOB, 0)])[0], StoreFailed)
    unfinished.discard()
    assert sorted(path.rglob("*")) == before

    path.rename(tmp_path / "other")
    (tmp_path / "own").rename(path)
    store.create(BLOB, 1, 100).publish(HEADER)
    assert (len(published(store)), temporary(store)) == (1, [])


def test_extents_are_read(store: StoreDirectory) -> None:
    pending = store.create(BLOB, 0, 100)
    pending.append([b"0123456789"])
    pending.publish(HEADER)
    shard = store.open(BLOB, 0)
    assert shard.read([(0, 2), (SHARD_HEADER_BYTES + 3, 4)]) == [b"hh", b"3456"]
    with pytest.raises(ShardUnreadable, match="cut short: 2 of 5 bytes"):
        shard.read([(SHARD_HEADER_BYTES + 8, 5)])
    shard.close()


def test_a_missing_shard_is_distinguished_from_a_missing_store(store: StoreDirectory) -> None:
    with pytest.raises(ShardMissing, match="store 1"):
        store.open(BLOB, 0)
    with pytest.raises(StoreFailed, match=r"no store\.json"):
        StoreDirectory(2, store.path / "gone", "id").space()


@pytest.mark.parametrize("publish", [False, True])
def test_a_discarded_shard_leaves_nothing(store: StoreDirectory, publish: bool) -> None:
    pending = store.create(BLOB, 0, 100)
    pending.append([b"bytes"])
    if publish:
        pending.publish(HEADER)
    pending.discard()
    pending.discard()
    assert published(store) == temporary(store) == []


@needs_extension("dataplane.shards._spans")
def test_a_shard_opens_without_blocking_only_for_cached_extents(store: StoreDirectory) -> None:
    store.create(BLOB, 0, 100).publish(HEADER, [b"content"])
    assert store.open_cached(BLOB, 1, [(0, 1)]) is None
    assert store.open_cached(BLOB, 0, [(0, 1), (1 << 20, 1)]) is None
    shard = store.open_cached(BLOB, 0, [(0, 1), (len(HEADER), 7)])
    assert shard is not None
    assert shard.read([(len(HEADER), 7)]) == [b"content"]
    shard.close()


def test_deleting_is_idempotent(store: StoreDirectory) -> None:
    pending = store.create(BLOB, 0, 100)
    pending.publish(HEADER)
    assert store.delete([(BLOB, 0)]) == [None]
    assert store.delete([(BLOB, 0)]) == [None]
    assert published(store) == []


def test_deleting_from_an_unreachable_store_fails(store: StoreDirectory, tmp_path: Path) -> None:
    tmp_path.rename(tmp_path.with_name("away"))
    [failure] = store.delete([(BLOB, 0)])
    assert isinstance(failure, StoreFailed)


def test_deleted_shards_share_the_sync_of_their_directory_and_its_failure(
    store: StoreDirectory, monkeypatch: pytest.MonkeyPatch
) -> None:
    for index in range(3):
        store.create(BLOB, index, 100).publish(HEADER)
    synced = []

    def failing_sync(descriptor: int) -> None:
        synced.append(descriptor)
        raise OSError(errno.EIO, "failed")

    monkeypatch.setattr(os, "fsync", failing_sync)
    found = store.delete([(BLOB, index) for index in range(4)])
    assert [isinstance(failure, StoreFailed) for failure in found] == [True, True, True, False]
    assert len(synced) == 1


def test_an_unmounted_drive_is_not_written(store: StoreDirectory, tmp_path: Path) -> None:
    shutil.rmtree(tmp_path)
    tmp_path.mkdir()
    with pytest.raises(StoreFailed):
        store.create(BLOB, 0, 100)
    with pytest.raises(StoreFailed):
        store.space()
    assert list(tmp_path.iterdir()) == []


def test_a_store_with_another_identity_is_refused(store: StoreDirectory, tmp_path: Path) -> None:
    (tmp_path / "store.json").write_text('{"format": 1, "id": "another"}')
    with pytest.raises(StoreFailed, match="is the store another"):
        store.space()


def test_space_is_checked_before_writing(tmp_path: Path) -> None:
    identity = prepare_store(tmp_path)
    full = StoreDirectory(1, tmp_path, identity.id, reserve_bytes=1 << 60)
    assert full.space().free_bytes == 0
    with pytest.raises(StoreFull):
        full.create(BLOB, 0, files_module.UNCHECKED_BYTES + 1)
    roomy = StoreDirectory(1, tmp_path, identity.id, reserve_bytes=0).space()
    assert 0 < roomy.free_bytes <= roomy.total_bytes


def test_the_space_reserve_follows_the_currently_mounted_device(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shared = {tmp_path.stat().st_dev: 1 << 60}
    store = StoreDirectory(1, tmp_path, prepare_store(tmp_path).id, reserve_bytes=0, reserve_by_device=shared)
    assert store.space().free_bytes == 0
    monkeypatch.setattr(store, "device", lambda: -1)  # another drive is mounted over the directory
    assert store.space().free_bytes > 0


def test_a_growing_shard_does_not_use_the_space_reserve(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    store = StoreDirectory(1, tmp_path, prepare_store(tmp_path).id, reserve_bytes=1)
    pending = store.create(BLOB, 0, 0)
    pending.append([bytes(files_module.WRITEBACK_BYTES)])
    monkeypatch.setattr(os, "statvfs", lambda _path: os.statvfs_result((1,) * 4 + (0,) * 6))
    with pytest.raises(StoreFull):
        pending.append([bytes(files_module.WRITEBACK_BYTES)])


@pytest.mark.parametrize("error", [errno.EIO, errno.EROFS])
@pytest.mark.parametrize("place", ["shards.synced", "shards.renamed"])
def test_a_failing_drive_fails_the_shard(store: StoreDirectory, error: int, place: str) -> None:
    pending = store.create(BLOB, 0, 100)
    with failpoints.armed(place, failpoints.failing(error)), pytest.raises(StoreFailed, match="store 1"):
        pending.publish(HEADER)
    pending.discard()
    assert published(store) == temporary(store) == []


def test_a_late_writer_that_fails_leaves_the_repaired_shard(store: StoreDirectory) -> None:
    late = store.create(BLOB, 0, 100)
    store.create(BLOB, 0, 100, replacing=True).publish(HEADER)
    with failpoints.armed("shards.synced", failpoints.failing(errno.EIO)), pytest.raises(StoreFailed):
        late.publish(HEADER)
    late.discard()
    assert len(published(store)) == 1
    assert temporary(store) == []


@pytest.mark.parametrize("error", [errno.ENOSPC, errno.EDQUOT])
def test_a_full_drive_raises_store_full(store: StoreDirectory, error: int) -> None:
    pending = store.create(BLOB, 0, 100)
    with failpoints.armed("shards.appended", failpoints.failing(error)), pytest.raises(StoreFull):
        pending.append([b"bytes"])
    pending.discard()


def test_short_writes_are_continued(store: StoreDirectory, monkeypatch: pytest.MonkeyPatch) -> None:
    real = os.pwrite
    monkeypatch.setattr(os, "pwritev", lambda fd, buffers, offset: real(fd, bytes(buffers[0])[:3], offset))
    monkeypatch.setattr(os, "pwrite", lambda fd, data, offset: real(fd, bytes(data)[:4], offset))
    pending = store.create(BLOB, 0, 100)
    pending.append([b"first ", b"second"])
    pending.publish(HEADER)
    assert published(store)[0].read_bytes() == HEADER + b"first second"


def test_a_deleted_leaf_directory_is_recreated(store: StoreDirectory) -> None:
    store.create(BLOB, 0, 100).publish(HEADER)
    shutil.rmtree(store.path / "shards/0a")
    store.create(BLOB, 1, 100).publish(HEADER)
    assert [file.name for file in published(store)] == [f"{BLOB}.1"]


def test_publishing_syncs_the_file_then_renames_then_syncs_the_directory(
    store: StoreDirectory, monkeypatch: pytest.MonkeyPatch
) -> None:
    order: list[str] = []

    def recorded(name: str, call: Callable[..., None]) -> Callable[..., None]:
        def wrapper(*arguments: object, **more: object) -> None:
            call(*arguments, **more)
            order.append(name)

        return wrapper

    store.create(BLOB, 0, 100).publish(HEADER)
    for name in ("fdatasync", "rename", "fsync"):
        monkeypatch.setattr(os, name, recorded(name, getattr(os, name)))
    store.create(BLOB, 1, 100).publish(HEADER)
    assert order == ["fdatasync", "rename", "fsync"]


@pytest.mark.parametrize("instead", [OSError(errno.ENOENT, "gone"), OSError(errno.EXDEV, "other drive")])
def test_a_stale_leaf_directory_is_reopened(
    store: StoreDirectory, monkeypatch: pytest.MonkeyPatch, instead: OSError
) -> None:
    """Removed under a writer, or another drive mounted over the path: the open directory leads nowhere."""
    failures, real = [instead], os.rename

    def rename(source: str, name: str, **more: int) -> None:
        if failures:
            raise failures.pop()
        real(source, name, **more)

    monkeypatch.setattr(os, "rename", rename)
    store.create(BLOB, 0, 100).publish(HEADER)
    assert len(published(store)) == 1


def test_a_new_directory_is_synced_into_its_parent(store: StoreDirectory, monkeypatch: pytest.MonkeyPatch) -> None:
    synced: list[str] = []
    monkeypatch.setattr(os, "fsync", lambda descriptor: synced.append(os.readlink(f"/proc/self/fd/{descriptor}")))
    store.create(BLOB, 0, 100).publish(HEADER)
    shards = f"{store.path}/shards"
    assert synced == [shards, f"{shards}/0a", f"{shards}/0a/5d"]
    store.create(BLOB, 1, 100).publish(HEADER)
    assert synced[3:] == [f"{shards}/0a/5d"]


def test_a_directory_whose_sync_failed_is_not_treated_as_durable(
    store: StoreDirectory, monkeypatch: pytest.MonkeyPatch
) -> None:
    pending = store.create(BLOB, 0, 100)
    real, failing = os.fsync, True

    def fsync(descriptor: int) -> None:
        if failing:
            raise OSError(errno.EIO, "Input/output error")
        real(descriptor)

    monkeypatch.setattr(os, "fsync", fsync)
    with pytest.raises(StoreFailed, match="Input/output"):
        pending.publish(HEADER)
    pending.discard()
    assert list((store.path / "shards").iterdir()) == []
    failing = False
    store.create(BLOB, 0, 100).publish(HEADER)
    assert len(published(store)) == 1


def test_large_shards_start_writeback_early(store: StoreDirectory, monkeypatch: pytest.MonkeyPatch) -> None:
    pushed: list[tuple[int, int]] = []
    monkeypatch.setattr(files_module, "start_writeback", lambda _fd, offset, length: pushed.append((offset, length)))
    pending = store.create(BLOB, 0, 100)
    for _ in range(5):
        pending.append([bytes(1 << 20)])
    pending.discard()
    assert [length for _, length in pushed] == [(2 << 20) + SHARD_HEADER_BYTES, 2 << 20]


# Identity and layout


def test_a_store_keeps_its_identity(tmp_path: Path) -> None:
    identity = prepare_store(tmp_path / "new" / "store")
    assert prepare_store(tmp_path / "new" / "store") == identity == read_identity(tmp_path / "new" / "store")
    assert len(identity.id) == 32
    assert prepare_store(tmp_path / "other").id != identity.id


def test_racing_processes_agree_on_one_identity(tmp_path: Path) -> None:
    ids: list[str] = []
    threads = [threading.Thread(target=lambda: ids.append(prepare_store(tmp_path).id)) for _ in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(ids) == 8
    assert len(set(ids)) == 1
    assert sorted(file.name for file in tmp_path.iterdir()) == ["shards", "store.json", "tmp"]


@pytest.mark.parametrize("content", ["", "[]", "{}", '{"format": 2, "id": "x"}', '{"format": 1, "id": 5}'])
def test_an_unreadable_identity_is_refused(tmp_path: Path, content: str) -> None:
    (tmp_path / "store.json").write_text(content)
    with pytest.raises(NotAStore, match=r"store\.json"):
        prepare_store(tmp_path)


def test_shards_of_a_blob_share_a_leaf_directory() -> None:
    first, second = new_blob_id(), new_blob_id()
    assert first.version == second.version == 7
    assert first != second
    assert os.path.dirname(layout.shard_path("/s", first, 0)) == os.path.dirname(layout.shard_path("/s", first, 5))
    assert {len(str(layout.temporary_path("/s", first, 0)).split("/")[3]) for _ in range(3)} == {2}


def test_ids_are_ordered_by_time(monkeypatch: pytest.MonkeyPatch) -> None:
    import time

    moment = time.time_ns()
    monkeypatch.setattr(time, "time_ns", lambda: moment)
    earlier = new_blob_id()
    monkeypatch.setattr(time, "time_ns", lambda: moment + 1_000_000)
    assert earlier < new_blob_id()


def test_a_nearly_full_store_checks_even_the_smallest_shard(tmp_path: Path) -> None:
    store = StoreDirectory(1, tmp_path, prepare_store(tmp_path).id, reserve_bytes=1 << 60)
    assert store.space().free_bytes == 0
    with pytest.raises(StoreFull):
        store.create(new_blob_id(), 0, 100)
