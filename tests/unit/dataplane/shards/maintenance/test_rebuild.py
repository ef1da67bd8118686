"""Rebuilt shards are byte for byte what was written, whatever is left, and a failed rebuild changes nothing."""

from __future__ import annotations

import itertools
import random
import tracemalloc
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from dataplane.contracts.storage import BlobRecord, ErasureProfile
from dataplane.crypto.envelope import Envelope
from dataplane.erasure.profile import LADDER
from dataplane.runtime.failpoints import armed, failing
from dataplane.shards.maintenance.rebuild import rebuild_shards
from dataplane.shards.reading.fragments import BATCH_BYTES, TooFewFragmentsError
from dataplane.shards.writing.store_selection import WriteSettings
from dataplane.shards.writing.writer import ShardWriter
from dataplane.transport.base import StoreFailed, StoreFull
from tests.support.crashes.damage import DAMAGE, shard_file
from tests.support.engine import RING, Stores, make_stores

SEGMENT = 8192
SIZES = [0, 1, 100, SEGMENT - 1, SEGMENT, SEGMENT + 1, 3 * SEGMENT, 5 * SEGMENT + 123]
PROFILES = [profile for _, profile in LADDER if profile.m] + [ErasureProfile(3, 2), ErasureProfile(1, 2)]


@asynccontextmanager
async def opened(root: Path, count: int = 6) -> AsyncIterator[Stores]:
    stores = make_stores(root, count)
    try:
        yield stores
    finally:
        stores.transport.close()


async def stored(
    stores: Stores,
    size: int = 5 * SEGMENT + 123,
    *,
    profile: ErasureProfile | None = None,
    sealed: bool = True,
    segment: int = SEGMENT,
) -> BlobRecord:
    settings = WriteSettings(segment_bytes=segment, wanted_profile=profile)
    writer = ShardWriter(stores.transport, Envelope(RING) if sealed else None, settings)
    data = random.Random(size).randbytes(size)
    blob = writer.begin(size)
    for start in range(0, size, segment):
        await blob.write(data[start : start + segment], last=start + segment >= size)
    written = await blob.finish()
    await writer.close()
    assert written.owed == ()
    return written.blob


def targets(blob: BlobRecord, *indexes: int) -> dict[int, int]:
    return {index: blob.stores[index] for index in indexes}


def contents(stores: Stores, blob: BlobRecord) -> list[bytes]:
    return [shard_file(stores, blob, index).read_bytes() for index in range(blob.profile.shards)]


@pytest.mark.parametrize("sealed", [True, False])
@pytest.mark.parametrize("profile", PROFILES, ids=str)
async def test_rebuilt_shards_are_byte_identical(tmp_path: Path, profile: ErasureProfile, sealed: bool) -> None:
    async with opened(tmp_path, profile.shards) as stores:
        for size in SIZES:
            blob = await stored(stores, size, profile=profile, sealed=sealed)
            assert blob.profile == profile
            before = contents(stores, blob)
            lost = random.Random(size).sample(range(profile.shards), profile.m)
            for index in lost:
                shard_file(stores, blob, index).unlink()
            rebuilt = await rebuild_shards(stores.transport, blob, targets(blob, *lost))
            assert rebuilt.failures == {}
            assert contents(stores, blob) == before, f"{size} bytes, lost {lost}"
        assert stores.temporary_files() == []


async def test_any_two_of_six_shards_can_be_rebuilt(tmp_path: Path) -> None:
    async with opened(tmp_path) as stores:
        blob = await stored(stores)
        before = contents(stores, blob)
        for lost in itertools.combinations(range(6), 2):
            for index in lost:
                shard_file(stores, blob, index).unlink()
            await rebuild_shards(stores.transport, blob, targets(blob, *lost))
            assert contents(stores, blob) == before


@pytest.mark.parametrize("damage", DAMAGE)
async def test_a_corrupt_file_is_replaced(tmp_path: Path, damage: str) -> None:
    async with opened(tmp_path) as stores:
        blob = await stored(stores)
        before = contents(stores, blob)
        DAMAGE[damage](shard_file(stores, blob, 2), blob)
        rebuilt = await rebuild_shards(stores.transport, blob, targets(blob, 2), bad=[2])
        assert rebuilt.failures == {}
        assert contents(stores, blob) == before
        assert shard_file(stores, blob, 2).is_file() and not shard_file(stores, blob, 2).is_symlink()


async def test_a_shard_can_be_rebuilt_on_another_store(tmp_path: Path) -> None:
    async with opened(tmp_path, 7) as stores:
        blob = await stored(stores, profile=ErasureProfile(4, 2))
        spare = ({1, 2, 3, 4, 5, 6, 7} - set(blob.stores)).pop()
        before = contents(stores, blob)
        await rebuild_shards(stores.transport, blob, {1: spare})
        moved = replace(blob, stores=(blob.stores[0], spare, *blob.stores[2:]))
        assert contents(stores, moved) == before


async def test_intact_frames_of_corrupt_shards_are_used_as_a_last_resort(tmp_path: Path) -> None:
    """Three shards are bad in different segments: together they still have everything."""
    async with opened(tmp_path) as stores:
        blob = await stored(stores)
        before = contents(stores, blob)
        for index, segment in ((0, 0), (1, 2), (4, 4)):
            file = shard_file(stores, blob, index)
            data = bytearray(file.read_bytes())
            data[64 + segment * (20 + (SEGMENT + 16) // 4) + 25] ^= 4
            file.write_bytes(data)
        await rebuild_shards(stores.transport, blob, targets(blob, 0, 1, 4), bad=[0, 1, 4])
        assert contents(stores, blob) == before


async def test_a_rebuild_with_too_few_fragments_fails_and_changes_nothing(tmp_path: Path) -> None:
    async with opened(tmp_path) as stores:
        blob = await stored(stores)
        for index in (0, 1):
            shard_file(stores, blob, index).unlink()
        bad = shard_file(stores, blob, 2)
        DAMAGE["last byte"](bad, blob)
        altered = bad.read_bytes()
        with pytest.raises(TooFewFragmentsError):
            await rebuild_shards(stores.transport, blob, targets(blob, 0, 1, 2), bad=[0, 1, 2])
        assert bad.read_bytes() == altered, "what is bad is kept: its good frames may be all there is"
        assert len(stores.shard_files()) == 4
    assert stores.temporary_files() == [], "they are removed behind the caller's back"


@pytest.mark.parametrize("place", ["shards.opened", "shards.appended", "shards.synced"])
async def test_a_failed_write_keeps_the_existing_shard(tmp_path: Path, place: str) -> None:
    async with opened(tmp_path) as stores:
        blob = await stored(stores, 10 * SEGMENT)
        DAMAGE["last byte"](shard_file(stores, blob, 3), blob)
        before = contents(stores, blob)
        with armed(place, failing(28)):
            rebuilt = await rebuild_shards(stores.transport, blob, targets(blob, 3), bad=[3])
        assert isinstance(rebuilt.failures[3], StoreFull)
        assert contents(stores, blob) == before


async def test_a_sync_that_fails_after_the_rename_deletes_nothing(tmp_path: Path) -> None:
    async with opened(tmp_path) as stores:
        blob = await stored(stores)
        good = contents(stores, blob)
        DAMAGE["last byte"](shard_file(stores, blob, 3), blob)
        with armed("shards.renamed", failing(5)):
            rebuilt = await rebuild_shards(stores.transport, blob, targets(blob, 3), bad=[3])
        assert isinstance(rebuilt.failures[3], StoreFailed)
        assert contents(stores, blob) == good


async def test_a_failing_store_does_not_block_the_rebuild_on_another(tmp_path: Path) -> None:
    async with opened(tmp_path) as stores:
        blob = await stored(stores)
        before = contents(stores, blob)
        for index in (0, 5):
            shard_file(stores, blob, index).unlink()
        away = stores.paths[blob.stores[0] - 1]
        away.rename(away.with_name("away"))
        rebuilt = await rebuild_shards(stores.transport, blob, targets(blob, 0, 5))
        assert rebuilt.failures.keys() == {0}
        assert isinstance(rebuilt.failures[0], StoreFailed)
        assert shard_file(stores, blob, 5).read_bytes() == before[5]
        assert not away.exists(), "nothing was written where the drive is not mounted"


async def test_rate_limiting_covers_bytes_read_and_written(tmp_path: Path) -> None:
    async with opened(tmp_path) as stores:
        blob = await stored(stores)
        asked: list[int] = []

        async def pace(count: int) -> None:
            asked.append(count)

        shard_file(stores, blob, 0).unlink()
        rebuilt = await rebuild_shards(stores.transport, blob, targets(blob, 0), pace=pace)
        assert len(asked) == 6
        assert sum(asked) >= rebuilt.bytes_read + rebuilt.bytes_written > blob.size


async def test_a_rebuild_holds_one_batch_at_a_time(tmp_path: Path) -> None:
    async with opened(tmp_path) as stores:
        blob = await stored(stores, 3 * BATCH_BYTES, segment=1 << 20)
        shard_file(stores, blob, 0).unlink()
        tracemalloc.start()
        try:
            rebuilt = await rebuild_shards(stores.transport, blob, targets(blob, 0))
            _, peak_bytes = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
    assert rebuilt.failures == {}
    assert peak_bytes < 2 * BATCH_BYTES
