"""Whole shards published by one native call: what is left on the drives is what `files.py` leaves, step by step."""

from __future__ import annotations

import os
import resource
import shutil
from collections.abc import Iterator
from pathlib import Path
from uuid import UUID

import pytest

from dataplane.erasure.stripes import SHARD_HEADER_BYTES
from dataplane.runtime import failpoints
from dataplane.shards.blob_ids import new_blob_id
from dataplane.shards.native_publish import native_publish
from dataplane.shards.store import files
from dataplane.transport.base import ShardFailure, StoreFailed
from dataplane.transport.local import PARALLEL_WRITE_BYTES
from tests.support.engine import Stores, make_stores

HEADER = b"h" * SHARD_HEADER_BYTES
INDEXES = range(4)
TOGETHER = PARALLEL_WRITE_BYTES + 1
"""Expected of a shard: smaller ones take a thread each while the drive is idle."""

pytestmark = pytest.mark.skipif(native_publish() is None, reason="the native part was not built")


@pytest.fixture
def stores(tmp_path: Path) -> Iterator[Stores]:
    made = make_stores(tmp_path, len(INDEXES))
    yield made
    made.transport.close()


async def write(stores: Stores, *, replacing: bool = False, size: int = 5) -> dict[int, ShardFailure]:
    """One shard in each store; what could not be written leaves nothing."""
    (group,) = stores.transport.write_groups(BLOB, {i: i + 1 for i in INDEXES}, TOGETHER, replacing=replacing)
    return dict(await group.append({i: [b"%d" % i, b"x" * size] for i in INDEXES}, dict.fromkeys(INDEXES, HEADER)))


def contents(stores: Stores) -> dict[int, bytes]:
    assert stores.temporary_files() == []
    return {int(path.suffix[1:]): path.read_bytes() for path in stores.shard_files()}


def open_files() -> list[str]:
    return [os.path.realpath(path) for path in Path("/proc/self/fd").iterdir()]


BLOB = new_blob_id()
WRITTEN = {i: HEADER + b"%dxxxxx" % i for i in INDEXES}


async def test_shards_are_published_with_and_without_native_code(
    stores: Stores, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert await write(stores) == {}
    assert contents(stores) == WRITTEN
    assert {path.stat().st_mode & 0o777 for path in stores.shard_files()} == {0o600}
    assert await write(stores, replacing=True, size=6) == {}
    assert {len(data) for data in contents(stores).values()} == {SHARD_HEADER_BYTES + 7}
    # A kernel that does not sync several files at once, and a machine without a compiler.
    for native in (lambda _shards: None, None):
        monkeypatch.setattr(files, "native_publish", lambda native=native: native)
        for group in stores.transport.write_groups(BLOB, {0: 1, 1: 2}, TOGETHER, replacing=True):
            assert await group.append({0: [b"0xxxxx"], 1: [b"1xxxxx"]}, {0: HEADER, 1: HEADER}) == {}
        assert {i: contents(stores)[i] for i in (0, 1)} == {0: WRITTEN[0], 1: WRITTEN[1]}


@pytest.mark.parametrize("is_declined", [False, True])
async def test_a_streamed_shard_is_finished_once(
    stores: Stores, monkeypatch: pytest.MonkeyPatch, is_declined: bool
) -> None:
    if is_declined:
        monkeypatch.setattr(files, "native_publish", lambda: lambda _shards: None)
    (group,) = stores.transport.write_groups(BLOB, {i: i + 1 for i in INDEXES}, TOGETHER)
    assert await group.append({i: [b"%d" % i] for i in INDEXES}) == {}
    assert await group.append({i: [b"xx", b"xxx"] for i in INDEXES}, dict.fromkeys(INDEXES, HEADER)) == {}
    assert contents(stores) == WRITTEN
    assert not [path for path in open_files() if str(BLOB) in path]


async def test_shards_in_several_directories_are_deleted_together(stores: Stores) -> None:
    names = [(UUID(int=number << 96), 0, 1) for number in range(40)]
    assert await stores.transport.write_files([(name, HEADER) for name in names]) == [None] * 40
    assert await stores.transport.delete_shards(names[1:]) == [None] * 39
    assert [path.name for path in stores.shard_files()] == [f"{names[0][0]}.0"]


async def test_a_failing_store_does_not_affect_the_others(stores: Stores) -> None:
    shutil.rmtree(stores.paths[0] / "tmp")
    shutil.rmtree(stores.paths[1])
    failures = await write(stores)
    assert sorted(failures) == [0, 1]
    assert all(isinstance(failure, StoreFailed) for failure in failures.values())
    assert "cannot create" in str(failures[0])
    assert "No such file" in str(failures[0])
    assert contents(stores) == {i: WRITTEN[i] for i in (2, 3)}


async def test_a_partly_written_shard_is_not_published(stores: Stores) -> None:
    usual = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (4096, usual[1]))
    try:
        failures = await write(stores, size=8192)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, usual)
    assert sorted(failures) == list(INDEXES)
    assert "File too large" in str(failures[0])
    assert contents(stores) == {}


async def test_a_failed_native_rename_falls_back_to_python(stores: Stores) -> None:
    assert await write(stores) == {}
    shutil.rmtree(stores.shard_files()[0].parents[1])  # the directory went since it was seen
    in_the_way = next(path for path in stores.shard_files() if path.suffix == ".1")
    in_the_way.unlink()
    in_the_way.mkdir()
    assert await write(stores, replacing=True) == {}
    assert {path.suffix: path.read_bytes() for path in stores.shard_files()} == {f".{i}": WRITTEN[i] for i in INDEXES}


async def test_a_discarded_blob_leaves_nothing(stores: Stores) -> None:
    (group,) = stores.transport.write_groups(BLOB, {0: 1, 1: 2}, TOGETHER)
    assert await group.append({0: [b"0"], 1: [b"1"]}, {0: HEADER, 1: HEADER}) == {}
    await group.discard()
    stores.transport.close()
    assert contents(stores) == {}


async def test_the_native_path_does_not_bypass_armed_failpoints(stores: Stores) -> None:
    with failpoints.armed("shards.renamed", failpoints.failing(5)):
        for group in stores.transport.write_groups(BLOB, {0: 1, 1: 2}, TOGETHER):
            assert await group.append({0: [b"0"], 1: [b"1"]}, {0: HEADER, 1: HEADER}) != {}
    assert contents(stores) == {}
