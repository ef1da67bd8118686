"""Copies and renames of damaged objects fail and leave their destination intact."""

from __future__ import annotations

import os
import random
from dataclasses import replace
from pathlib import Path

import pytest

from dataplane.contracts.objects import CompletedPart, ObjectAttributes, RenameRequest
from dataplane.errors import ObjectDamaged
from dataplane.objects import put
from tests.support.crashes.drive_node import flip_byte
from tests.support.doubles.memory_metadata import MemoryMetadata
from tests.support.engine import MemoryBody, running_engine

PLAIN = ObjectAttributes()
DATA = random.Random(1).randbytes(5 << 20)


@pytest.mark.parametrize("inline", [False, True])
async def test_a_damaged_source_replaces_nothing(tmp_path: Path, inline: bool) -> None:
    metadata = MemoryMetadata()
    bucket = metadata.bucket()
    async with running_engine(tmp_path, metadata) as engine:
        objects = engine.objects
        await objects.put(bucket, "good", MemoryBody(b"good"), PLAIN)
        await objects.put(bucket, "bad", MemoryBody(b"small" if inline else DATA), PLAIN)
        source = await objects.open(bucket, "bad")
        if source.inline is not None:
            source = replace(source, inline=replace(source.inline, data=source.inline.data[::-1]))
        for shard in engine.stores.shard_files():
            flip_byte(shard, shard.stat().st_size // 2)
        upload = await objects.create_upload(bucket, "good", PLAIN)
        for operation in (
            lambda: objects.copy(bucket, source, bucket, "good", PLAIN),
            lambda: objects.copy(bucket, source, bucket, "good", PLAIN, share=False),
            lambda: objects.copy(bucket, replace(source, is_current=False), bucket, "bad", PLAIN),
            lambda: objects.upload_part_copy(bucket, "good", upload.upload_id, 1, source, 0, source.size),
            lambda: objects.rename(bucket, RenameRequest(source, "good")),
        ):
            with pytest.raises(ObjectDamaged):
                await operation()
        assert await engine.read_all(await objects.open(bucket, "good")) == b"good"
        await objects.copy(bucket, source, bucket, "bad", ObjectAttributes(tags={"state": "damaged"}))
        assert (await objects.head(bucket, "bad")).tags == {"state": "damaged"}


@pytest.mark.parametrize("damage", ["deleted", "truncated", "no row"])
async def test_a_source_that_is_too_large_to_read_replaces_nothing_without_its_shards(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, damage: str
) -> None:
    monkeypatch.setattr(put, "MAX_PART_BYTES", len(DATA))
    metadata = MemoryMetadata()
    bucket = metadata.bucket()
    async with running_engine(tmp_path, metadata) as engine:
        objects, parts = engine.objects, []
        for key in ("good", "replaced"):
            await objects.put(bucket, key, MemoryBody(b"good"), PLAIN)
        upload = await objects.create_upload(bucket, "large", PLAIN)
        for number in (1, 2, 3):
            part = await objects.upload_part(bucket, "large", upload.upload_id, number, MemoryBody(DATA))
            parts.append(CompletedPart(number, part.etag))
        await objects.complete_upload(bucket, "large", upload.upload_id, parts)
        await objects.rename(bucket, RenameRequest(await objects.open(bucket, "large"), "replaced"))
        source = await objects.open(bucket, "replaced")
        assert source.size == 3 * len(DATA)

        shards = [each for each in engine.stores.shard_files() if str(source.parts[1].blob.id) in each.name]
        assert shards
        if damage == "no row":
            source = replace(source, parts=source.parts[::2])
        for shard in shards:
            if damage == "deleted":
                shard.unlink()
            elif damage == "truncated":
                os.truncate(shard, shard.stat().st_size - 1)
        with pytest.raises(ObjectDamaged):
            await objects.rename(bucket, RenameRequest(source, "good"))
        assert await engine.read_all(await objects.open(bucket, "good")) == b"good"


@pytest.mark.parametrize("bodies", [[DATA], [DATA, b"tail"], [DATA, b""]], ids=["one", "two", "empty-last"])
async def test_an_unshared_copy_survives_the_loss_of_its_source(tmp_path: Path, bodies: list[bytes]) -> None:
    metadata = MemoryMetadata()
    bucket = metadata.bucket()
    async with running_engine(tmp_path, metadata) as engine:
        objects, parts = engine.objects, []
        upload = await objects.create_upload(bucket, "source", PLAIN)
        for number, body in enumerate(bodies, 1):
            part = await objects.upload_part(bucket, "source", upload.upload_id, number, MemoryBody(body))
            parts.append(CompletedPart(number, part.etag))
        await objects.complete_upload(bucket, "source", upload.upload_id, parts)
        source, shards = await objects.open(bucket, "source"), engine.stores.shard_files()
        shared = await objects.copy(bucket, source, bucket, "shared", PLAIN)
        assert (await objects.copy(bucket, source, bucket, "own", PLAIN, share=False)).etag == shared.etag
        for shard in shards:
            shard.unlink()
        assert await engine.read_all(await objects.open(bucket, "own")) == b"".join(bodies)
        with pytest.raises(ObjectDamaged):
            await objects.copy(bucket, source, bucket, "late", PLAIN, share=False)
        assert not (await metadata.list_uploads(bucket)).uploads
