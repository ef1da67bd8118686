"""Compression on six real stores and a database."""

from __future__ import annotations

import hashlib
import random
import tracemalloc
from collections.abc import AsyncIterator, Callable
from dataclasses import replace
from pathlib import Path

import pytest
import zstandard

from dataplane.contracts.objects import ObjectAttributes
from dataplane.errors import ObjectDamaged
from dataplane.jobs.verify.verdicts import Redundancy
from dataplane.objects.compression import blocks, writer
from tests.integration.engine.test_packing import CUSTOMER, MIB, Site, with_and_without_encryption
from tests.support.compression import log_lines
from tests.support.engine import MemoryBody
from tests.support.metadata import rows
from tests.support.postgres import Databases
from tests.support.store_passes import PLAIN, pass_bench

TEXT = log_lines(4 * MIB)
NOISE = random.Random(1).randbytes(3 * MIB)


@pytest.fixture
async def site(databases: Databases, tmp_path: Path, request: pytest.FixtureRequest) -> AsyncIterator[Site]:
    async with pass_bench(databases, tmp_path, engine=getattr(request, "param", None)) as bench:
        made = Site(bench)
        made.bucket = replace(made.bucket, compression=True)
        await made.pack()
        yield made


async def put(site: Site, key: str, data: bytes, attributes: ObjectAttributes = PLAIN, **body: bool) -> None:
    await site.objects.put(site.bucket, key, MemoryBody(data, **body), attributes)
    site.contents[key] = data


def stored_share(site: Site) -> float:
    """Return the size of the shard files without parity, as a share of the size of the objects."""
    stored = sum(file.stat().st_size for file in site.bench.engine.stores.shard_files())
    return stored / 1.5 / sum(map(len, site.contents.values()))


@with_and_without_encryption
@pytest.mark.parametrize("segment_bytes", [64 << 10, 3 * MIB])
async def test_every_range_equals_the_original(site: Site, segment_bytes: int) -> None:
    shards = site.bench.engine.writer
    shards.settings = replace(shards.settings, segment_bytes=segment_bytes)
    for size in (0, 4095, 4096, 65_536, 65_537, MIB, MIB + 1, 2 * MIB, 4 * MIB - 1):
        await put(site, str(size), TEXT[:size])
    await put(site, "unannounced", TEXT, announced=False)
    assert stored_share(site) < 0.25
    await put(site, "mixed", TEXT[:MIB] + NOISE + TEXT[:99])
    await put(site, "noise", NOISE)
    await put(site, "small noise", NOISE[:9000])

    choices = random.Random(2)
    for key, data in site.contents.items():
        version = await site.open(key)
        assert (version.size, version.etag) == (len(data), hashlib.md5(data, usedforsecurity=False).hexdigest())
        assert (version.compressed_size is None) == (key in ("0", "4095", "noise", "small noise"))
        edges = [min(edge, len(data)) for edge in (0, MIB - 1, MIB, MIB + 1, 2 * MIB, len(data))]
        for _ in range(10):
            start, stop = sorted(choices.sample([*edges, *choices.choices(range(len(data) + 1), k=4)], 2))
            assert await site.read(key, start, stop) == data[start:stop]
    await site.check()
    assert await site.verify() == {}


@with_and_without_encryption
async def test_small_objects_keep_their_saving_through_packing_and_compaction(site: Site) -> None:
    for size in (4096, 20_000, 65_537, 300_000, MIB):
        await put(site, str(size), TEXT[:size])
    await put(site, "zeros", bytes(100_000))
    looked_up = await site.open("300000")
    await site.pack()
    await site.compact()
    assert await site.unpacked() == set()
    assert stored_share(site) < 0.25
    assert await site.bench.engine.read_all(looked_up) == TEXT[:300_000]

    old_files = await site.pack_files("300000")
    await site.delete([str(MIB)])
    await site.compact()
    assert not old_files[0].exists()
    assert stored_share(site) < 0.25
    await put(site, "4096", NOISE[:100])
    await site.check()
    assert await site.verify() == {}


async def test_a_copy_follows_the_setting_of_its_destination(site: Site) -> None:
    async def copy(source: str, key: str, *, compression: bool) -> None:
        bucket, version = replace(site.bucket, compression=compression), await site.open(source)
        assert (await site.objects.copy(bucket, version, bucket, key, PLAIN)).etag == version.etag
        site.contents[key] = site.contents[source]
        assert bool((await site.open(key)).compressed_size) == (compression and source != "noise")

    await put(site, "packed row", TEXT[:9000])
    await put(site, "packed blob", TEXT[:200_000])
    await site.pack()
    for key, data in (("row", TEXT[:9000]), ("blob", TEXT), ("noise", NOISE)):
        await put(site, key, data)
    for key in list(site.contents):
        await copy(key, f"{key} same", compression=True)
        await copy(key, f"{key} plain", compression=False)
        await site.check()
        if key != "noise":
            await copy(f"{key} plain", f"{key} plain", compression=True)
    for key in ("blob", "noise"):
        assert (await site.open(f"{key} same")).blob == (await site.open(key)).blob
    await site.check()


async def test_objects_with_their_own_key_are_not_compressed(site: Site) -> None:
    seal = site.objects.seals.make(CUSTOMER, site.bucket, "sealed")
    await put(site, "sealed", TEXT, ObjectAttributes(seal=seal))
    assert stored_share(site) >= 1
    await site.check()


async def test_a_range_reads_only_its_blocks(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    await put(site, "a", TEXT * 4)
    reader, lengths = site.bench.engine.reader, []
    read = reader.read
    monkeypatch.setattr(
        reader, "read", lambda blob, start, stop: lengths.append(stop - start) or read(blob, start, stop)
    )
    assert await site.read("a", 8 * MIB + 5, 8 * MIB + 50) == TEXT[5:50]
    assert 0 < sum(lengths) < (await site.open("a")).compressed_size / 15


async def test_a_read_stays_in_order_while_others_begin_and_end(site: Site) -> None:
    await put(site, "a", TEXT * 2)
    version = await site.open("a")
    first, second = (site.objects.read(version, 0, version.size) for _ in range(2))
    pieces = [await anext(first)]
    await anext(second)
    pieces += [await anext(first) for _ in range(3)]
    await second.aclose()
    assert b"".join(pieces + [piece async for piece in first]) == TEXT * 2


async def test_a_slow_upload_keeps_sending_to_its_stores(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(writer, "MAX_SILENCE_SECONDS", -1)
    await put(site, "a", TEXT[:MIB] + NOISE[:MIB] + bytes(4 * MIB))
    assert stored_share(site) > 0.6
    await site.check()


async def test_a_failed_upload_leaves_no_files(site: Site) -> None:
    with pytest.raises(ConnectionError):
        await site.objects.put(site.bucket, "a", MemoryBody(TEXT + NOISE, failure=ConnectionError()), PLAIN)
    assert site.bench.engine.stores.shard_files() + site.bench.engine.stores.temporary_files() == []


def bomb(*, declares_size: bool) -> bytes:
    frame = zstandard.ZstdCompressor(level=1, write_content_size=declares_size).compress(bytes(64 * MIB))
    return blocks.HEADER.pack(len(frame), 0) + frame


DAMAGE: dict[str, Callable[[bytes], bytes]] = {
    "a changed bit": lambda block: block[:900] + bytes([block[900] ^ 1]) + block[901:],
    "a missing end": lambda block: block[:-5],
    "a huge length": lambda block: b"\xff" * 4 + block[4:],
    "another block": lambda _: blocks.encode_block(TEXT[:MIB], 0),
    "a bomb": lambda _: bomb(declares_size=True),
    "an undeclared bomb": lambda _: bomb(declares_size=False),
}


@with_and_without_encryption
async def test_a_damaged_block_is_an_error(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """The damage happens before the shards get their checksums, so only the block's own checks can find it."""
    for name, damage in DAMAGE.items():
        block = damage(blocks.encode_block(TEXT[MIB : 2 * MIB], 1))
        monkeypatch.setattr(writer, "encode_block", lambda *_, block=block, **__: block)
        await put(site, name, TEXT[: 2 * MIB])
        assert await site.read(name, 0, MIB) == TEXT[:MIB]
        tracemalloc.start()
        try:
            for start in (0, MIB):
                with pytest.raises(ObjectDamaged):
                    await site.read(name, start)
            assert tracemalloc.get_traced_memory()[1] < 16 * MIB
        finally:
            tracemalloc.stop()
    await put(site, "row", TEXT[:9000])
    rows(site.bench.url, "UPDATE object_version SET body = set_bit(body, 999, 1 - get_bit(body, 999)) RETURNING 1")
    with pytest.raises(ObjectDamaged):
        await site.read("row")
    assert await site.verify() == dict.fromkeys(site.contents, Redundancy.LOST)
