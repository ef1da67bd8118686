"""Compares the native hashes with hashlib, and checks that uploads sharing them do not affect each other."""

from __future__ import annotations

import asyncio
import hashlib
import random
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import ModuleType

import pytest

from dataplane.checksums import Md5Digest
from dataplane.contracts.objects import ObjectAttributes
from dataplane.errors import IncompleteBody
from dataplane.hashing.lanes import ALGORITHMS, LANES, LaneHash, lane_module
from dataplane.hashing.scheduler import LaneScheduler
from dataplane.runtime.libcrypto import candidate_libraries
from tests.support.doubles.memory_metadata import MemoryMetadata
from tests.support.engine import MemoryBody, running_engine
from tests.support.extensions import needs_extension

pytestmark = [
    needs_extension("dataplane.hashing._lanes"),
    pytest.mark.skipif("avx2" not in Path("/proc/cpuinfo").read_text(), reason="the processor has no AVX2"),
]

MIB = 1 << 20


@pytest.fixture
def module() -> Iterator[ModuleType]:
    found = lane_module()
    assert found is not None, "the extension is missing or fails its self-test; run `make install`"
    yield found
    found.use(next(candidate_libraries()))


@pytest.fixture
def scheduler() -> Iterator[LaneScheduler]:
    with ThreadPoolExecutor(2) as pool:
        yield LaneScheduler(pool, 16 * MIB)


@pytest.fixture
def rounds(module: ModuleType, monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """Record the number of hashes in each finished native call."""
    counts: list[int] = []
    update = LaneHash.update_together

    def counting(inputs: Mapping[LaneHash, bytes]) -> None:
        update(inputs)
        counts.append(len(inputs))

    monkeypatch.setattr(LaneHash, "update_together", staticmethod(counting))
    return counts


@pytest.mark.parametrize("name", ALGORITHMS)
@pytest.mark.parametrize("avx512", [True, False])
@pytest.mark.parametrize("cases", [100, pytest.param(20_000, marks=pytest.mark.long)])
def test_random_updates_agree_with_hashlib(module: ModuleType, name: str, avx512: bool, cases: int) -> None:
    module.use(next(candidate_libraries()), avx512)
    for seed in range(cases):
        rng = random.Random(seed)
        expected = {LaneHash(module, name): hashlib.new(name) for _ in range(LANES + 3)}
        for _ in range(6):
            inputs = {
                each: rng.randbytes(64 * rng.randrange(20) + (rng.randrange(64) if rng.random() < 0.1 else 0))
                for each in rng.sample(list(expected), rng.randint(1, LANES))
            }
            LaneHash.update_together(inputs)
            for each, data in inputs.items():
                expected[each].update(data)
            assert [each.digest() for each in expected] == [each.digest() for each in expected.values()], seed


@pytest.mark.slow
@pytest.mark.parametrize("name", ALGORITHMS)
@pytest.mark.long
def test_the_length_in_bits_may_exceed_one_word(module: ModuleType, name: str) -> None:
    piece = random.Random(0).randbytes(MIB)
    first, second, expected = LaneHash(module, name), LaneHash(module, name), hashlib.new(name)
    for _ in range(513):
        LaneHash.update_together({first: piece, second: piece})
        expected.update(piece)
    assert first.digest() == second.digest() == expected.digest()


def test_invalid_arguments_raise_and_change_nothing(module: ModuleType) -> None:
    state = module.new(0)
    for arguments in [
        (-1, (state,), (b"x",)),
        (2, (state,), (b"x",)),
        (1, (state,), (b"x",)),
        (0, (), ()),
        (0, (state,), ()),
        (0, (state,) * 9, (b"x",) * 9),
        (0, (state, bytes(112)), (b"x", b"x")),
        (0, (state,), (bytearray(64),)),
        (0, [state], [b"x"]),
    ]:
        with pytest.raises((TypeError, ValueError)):
            module.update(*arguments)
    assert module.digest(0, state) == hashlib.new("md5").digest()


def test_a_digest_with_data_cannot_continue_with_an_empty_hash(module: ModuleType) -> None:
    digest = Md5Digest()
    digest.update(b"data")
    with pytest.raises(ValueError, match="different state"):
        digest.continue_with(LaneHash(module, "md5"))


async def test_an_upload_does_not_wait_for_a_stalled_one(module: ModuleType, scheduler: LaneScheduler) -> None:
    stalled, active = LaneHash(module, "md5"), LaneHash(module, "md5")
    await scheduler.add(stalled, b"s" * 128)
    for _ in range(20):
        await scheduler.add(active, b"a" * 64)
    await scheduler.drain(active)
    assert active.digest() == hashlib.new("md5", b"a" * 1280).digest()


async def test_the_backlog_is_bounded(module: ModuleType, scheduler: LaneScheduler, rounds: list[int]) -> None:
    piece, added, uploads = bytes(MIB), 0, 12

    async def upload(lane_hash: LaneHash) -> None:
        nonlocal added
        for _ in range(6):
            await scheduler.add(lane_hash, piece)
            added += 1
            assert added - sum(rounds) <= 16 + uploads
        await scheduler.drain(lane_hash)

    await asyncio.gather(*(upload(LaneHash(module, "md5")) for _ in range(uploads)))
    assert (sum(rounds), max(rounds)) == (6 * uploads, LANES)


async def test_a_failed_round_fails_the_upload(module: ModuleType, scheduler: LaneScheduler) -> None:
    lane_hash = LaneHash(module, "md5")
    await scheduler.add(lane_hash, "not bytes")
    await scheduler.add(lane_hash, b"data")
    with pytest.raises(TypeError):
        await scheduler.drain(lane_hash)


async def test_concurrent_uploads_get_their_own_etags_while_others_fail(tmp_path: Path, rounds: list[int]) -> None:
    rng, metadata = random.Random(1), MemoryMetadata()
    bucket = metadata.bucket()
    contents = [rng.randbytes(rng.randrange(MIB, 7 * MIB)) for _ in range(10)]
    async with running_engine(tmp_path, metadata) as engine:

        async def upload(number: int, data: bytes) -> None:
            if number % 3 == 0:
                with pytest.raises(IncompleteBody):
                    body = MemoryBody(data, failure=IncompleteBody(len(data) + 1, len(data)))
                    await engine.objects.put(bucket, str(number), body, ObjectAttributes())
            await engine.objects.put(bucket, str(number), MemoryBody(data), ObjectAttributes())
            assert (await engine.objects.open(bucket, str(number))).etag == hashlib.new("md5", data).hexdigest()

        await asyncio.gather(*(upload(number, data) for number, data in enumerate(contents)))
        assert engine.writer.batch_memory.used_bytes == engine.writer.memory.used_bytes == 0
    assert max(rounds) > 1
