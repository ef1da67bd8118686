"""Objects under keys that are not the server's: what lies on drives and in rows says nothing without them."""

from __future__ import annotations

import random
from dataclasses import replace
from pathlib import Path

import pytest

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import CompletedPart, ObjectAttributes, ObjectVersion
from dataplane.contracts.seals import CustomerKey, NamedKey
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing
from dataplane.errors import CustomerKeyNeeded, NamedKeyMissing, ObjectDamaged, WrongCustomerKey
from dataplane.objects.store import ObjectStore
from tests.support.doubles.memory_metadata import MemoryMetadata
from tests.support.engine import Engine, MemoryBody, running_engine

MIB = 1 << 20
MINE, OTHER = CustomerKey(b"m" * 32, ""), CustomerKey(b"o" * 32, "")
NAMED = NamedKey("id", "payroll", 1, True, "2", {"1": b"1" * 32, "2": b"2" * 32})


def data_of(size: int) -> bytes:
    return random.Random(size).randbytes(size)


@pytest.fixture
def metadata() -> MemoryMetadata:
    return MemoryMetadata()


async def stored(engine: Engine, bucket: BucketRecord, size: int) -> ObjectVersion:
    """As it is looked up: with a seal that nobody has opened."""
    seal = engine.objects.seals.make(MINE, bucket, "key")
    await engine.objects.put(bucket, "key", MemoryBody(data_of(size)), ObjectAttributes(seal=seal))
    return await engine.objects.open(bucket, "key")


@pytest.mark.parametrize("size", [0, 100, 2 * MIB + 7])
async def test_the_server_alone_reads_nothing(tmp_path: Path, metadata: MemoryMetadata, size: int) -> None:
    async with running_engine(tmp_path, metadata) as engine:
        version = await stored(engine, metadata.bucket(), size)
        if size:
            with pytest.raises(CustomerKeyNeeded):
                await engine.read_all(version)
            opened = await engine.read_all(replace(version, seal=None))
            assert len(opened) == size
            assert opened != data_of(size)
        if version.blob is not None:
            assert version.blob.content_hash == b""
        with pytest.raises(WrongCustomerKey):
            engine.objects.seals.unlock(version, OTHER)
        assert await engine.read_all(engine.objects.seals.unlock(version, MINE)) == data_of(size)


async def test_ranges_over_every_border(tmp_path: Path, metadata: MemoryMetadata) -> None:
    size = 2 * MIB + 7
    async with running_engine(tmp_path, metadata) as engine:
        version = engine.objects.seals.unlock(await stored(engine, metadata.bucket(), size), MINE)
        for start in (0, 1, 15, 16, MIB - 1, MIB, MIB + 5, 2 * MIB):
            for stop in (start + 1, min(start + MIB + 3, size), size):
                assert await engine.read_all(version, start, stop) == data_of(size)[start:stop]


async def test_a_seal_of_another_row_is_damage_for_a_named_key(tmp_path: Path, metadata: MemoryMetadata) -> None:
    async with running_engine(tmp_path, metadata) as engine:
        seals, bucket = engine.objects.seals, metadata.bucket()
        seal = replace(seals.make(NAMED, bucket, "key"), object_key=b"")
        assert seal.holder_key_version == "2"
        with pytest.raises(ObjectDamaged):
            seals.open(seal, NAMED, bucket.id, "other")
        with pytest.raises(NamedKeyMissing, match="version 2"):
            seals.open(seal, replace(NAMED, current="1", versions={"1": b"1" * 32}), bucket.id, "key")


async def test_copies_between_sealed_objects_share_their_bytes(tmp_path: Path, metadata: MemoryMetadata) -> None:
    size = MIB + 1
    async with running_engine(tmp_path, metadata) as engine:
        bucket, seals = metadata.bucket(), engine.objects.seals
        source = seals.unlock(await stored(engine, bucket, size), MINE)
        passed_on = seals.make(NAMED, bucket, "copy", like=source.seal)
        await engine.objects.copy(bucket, source, bucket, "copy", ObjectAttributes(seal=passed_on))
        assert len(engine.stores.shard_files()) == 6
        copy = await engine.objects.open(bucket, "copy")
        assert await engine.read_all(seals.unlock(copy, NAMED)) == data_of(size)
        # In the open, and under a key of its own, the same bytes are others on the drives.
        await engine.objects.copy(bucket, source, bucket, "plain", ObjectAttributes())
        own = seals.make(MINE, bucket, "own")
        await engine.objects.copy(bucket, source, bucket, "own", ObjectAttributes(seal=own))
        assert len(engine.stores.shard_files()) == 18
        assert await engine.read_all(await engine.objects.open(bucket, "plain")) == data_of(size)
        assert await engine.read_all(seals.unlock(await engine.objects.open(bucket, "own"), MINE)) == data_of(size)


async def test_an_upload_is_completed_under_the_current_server_key(tmp_path: Path, metadata: MemoryMetadata) -> None:
    bucket, customer = metadata.bucket(), CustomerKey(b"c" * 32, "")
    async with running_engine(tmp_path, metadata) as engine:
        seal = engine.objects.seals.make(customer, bucket, "key")
        upload = await engine.objects.create_upload(bucket, "key", ObjectAttributes(seal=seal))
        part = await engine.objects.upload_part(bucket, "key", upload.upload_id, 1, MemoryBody(b"data"), seal)
        ring = KeyRing("new", {"test": b"k" * 32, "new": b"n" * 32})
        rotated = ObjectStore(metadata, engine.writer, engine.reader, Envelope(ring))
        await rotated.complete_upload(bucket, "key", upload.upload_id, [CompletedPart(1, part.etag)], seal=seal)
        version = rotated.seals.unlock(await rotated.open(bucket, "key"), customer)
        assert (version.seal.server_key_id, await engine.read_all(version)) == ("new", b"data")
