"""Looking at one shard: every kind of damage is seen, a store that is away is not taken for damage."""

from __future__ import annotations

import errno
import random
import shutil
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest

from dataplane.contracts.storage import ErasureProfile
from dataplane.erasure.stripes import SHARD_HEADER_BYTES, StripeLayout
from dataplane.runtime import failpoints
from dataplane.shards.maintenance.inspect import TRANSPORT_PIECE_BYTES, ShardFinding, ShardState, inspect_shard
from tests.support.crashes.damage import DAMAGE, open_six, shard_file, swap, write_blob
from tests.support.engine import Stores

DATA = random.Random(5).randbytes(5 * (64 << 10) + 123)


@pytest.fixture
async def stores(tmp_path: Path) -> AsyncIterator[Stores]:
    async with open_six(tmp_path) as made:
        yield made


@pytest.mark.parametrize("size", [0, 1, 64 << 10, len(DATA)])
async def test_intact_shards_are_reported_as_good(stores: Stores, size: int) -> None:
    blob = await write_blob(stores, DATA[:size])
    whole = StripeLayout.of(blob).shard_bytes
    for index in range(6):
        assert await inspect_shard(stores.transport, blob, index, full=True) == ShardFinding(ShardState.GOOD, whole)
        short = await inspect_shard(stores.transport, blob, index, full=False)
        assert short == ShardFinding(ShardState.GOOD, SHARD_HEADER_BYTES)


@pytest.mark.parametrize("kind", DAMAGE)
@pytest.mark.parametrize("index", [0, 5])
async def test_every_kind_of_damage_is_detected(stores: Stores, kind: str, index: int) -> None:
    blob = await write_blob(stores, DATA)
    DAMAGE[kind](shard_file(stores, blob, index), blob)
    for looked_at in range(6):
        finding = await inspect_shard(stores.transport, blob, looked_at, full=True)
        assert (finding.state is ShardState.CORRUPT) == (looked_at == index), finding
        assert bool(finding.detail) == (looked_at == index)


async def test_every_bit_flip_in_a_small_shard_is_detected(stores: Stores) -> None:
    blob = await write_blob(stores, b"a few bytes")
    file = shard_file(stores, blob, 1)
    good = file.read_bytes()
    for position in range(len(good)):
        for bit in range(8):
            wrong = bytearray(good)
            wrong[position] ^= 1 << bit
            file.write_bytes(wrong)
            finding = await inspect_shard(stores.transport, blob, 1, full=True)
            assert finding.state is ShardState.CORRUPT, (position, bit)


async def test_swapped_shards_are_both_reported_as_corrupt(stores: Stores) -> None:
    first, second = await write_blob(stores, DATA), await write_blob(stores, DATA)
    swap(shard_file(stores, first, 0), shard_file(stores, second, 0))
    swap(shard_file(stores, first, 2), shard_file(stores, first, 3))
    states = {
        (blob.id, index): (await inspect_shard(stores.transport, blob, index, full=full)).state
        for blob in (first, second)
        for index in range(6)
        for full in (False, True)
    }
    wrong = {name for name, state in states.items() if state is ShardState.CORRUPT}
    assert wrong == {(first.id, 0), (second.id, 0), (first.id, 2), (first.id, 3)}


async def test_a_missing_shard_is_distinguished_from_an_unreachable_store(stores: Stores) -> None:
    blob = await write_blob(stores, DATA)
    shard_file(stores, blob, 0).unlink()
    assert (await inspect_shard(stores.transport, blob, 0, full=True)).state is ShardState.MISSING

    path = stores.paths[blob.stores[1] - 1]
    path.rename(path.with_name("elsewhere"))
    path.mkdir()
    finding = await inspect_shard(stores.transport, blob, 1, full=True)
    assert finding.state is ShardState.UNREACHABLE, "an empty mount point"
    assert "no store.json" in finding.detail

    path = stores.paths[blob.stores[2] - 1]
    shutil.rmtree(path / "shards")
    assert (await inspect_shard(stores.transport, blob, 2, full=True)).state is ShardState.MISSING, "an emptied store"

    unknown = replace(blob, stores=(99,) * 6)
    assert (await inspect_shard(stores.transport, unknown, 3, full=True)).state is ShardState.UNREACHABLE


async def test_a_read_error_is_reported_as_corruption(stores: Stores) -> None:
    blob = await write_blob(stores, DATA)
    with failpoints.armed("shards.read", failpoints.failing(errno.EIO)):
        finding = await inspect_shard(stores.transport, blob, 0, full=True)
    assert finding.state is ShardState.CORRUPT
    assert "Input/output error" in finding.detail


async def test_a_profile_mismatch_is_reported_as_corruption(stores: Stores) -> None:
    blob = await write_blob(stores, b"x" * 1000)
    other = replace(blob, profile=ErasureProfile(4, 1))
    assert (await inspect_shard(stores.transport, other, 0, full=False)).state is ShardState.CORRUPT


async def test_large_shards_are_read_in_bounded_pieces(stores: Stores) -> None:
    data = random.Random(6).randbytes(20 << 20)
    blob = await write_blob(stores, data, segment_bytes=1 << 20, sealed=False)
    asked: list[int] = []

    async def pace(number: int) -> None:
        asked.append(number)

    finding = await inspect_shard(stores.transport, blob, 4, full=True, pace=pace)
    assert finding == ShardFinding(ShardState.GOOD, StripeLayout.of(blob).shard_bytes)
    assert sum(asked) == finding.bytes_read
    assert len(asked) > 1
    assert max(asked) <= TRANSPORT_PIECE_BYTES + SHARD_HEADER_BYTES
