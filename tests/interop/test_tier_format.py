"""The format of a copy on a tier, with objects so small that a test can cross their boundaries."""

from __future__ import annotations

import random
from collections.abc import AsyncGenerator
from uuid import uuid4

import pytest

from dataplane.errors import TierCopyDamaged
from dataplane.metadata.models import TierRow
from dataplane.tiers import layout
from dataplane.tiers.bucket import TierBucket
from dataplane.tiers.layout import BLOCK_BYTES, CopyLayout
from dataplane.tiers.secrets import TierSecrets
from dataplane.transport.remote_s3 import RemoteS3Client, RemoteUnreachable
from tests.support.programs.other_stores import OtherStore, minio

__all__ = ["minio"]


class InterruptedClient(RemoteS3Client):
    """A client whose connection breaks after the first 50,000 bytes of each download."""

    async def read_range(self, *arguments, **options) -> AsyncGenerator[bytes]:
        data = b"".join([piece async for piece in super().read_range(*arguments, **options)])
        yield data[:50_000]
        if data[50_000:]:
            raise RemoteUnreachable("the connection was reset")


@pytest.mark.parametrize("size", [4 * BLOCK_BYTES, 4 * BLOCK_BYTES + 1])
async def test_ranges_cross_objects_and_exchanged_objects_are_detected(
    minio: OtherStore, monkeypatch: pytest.MonkeyPatch, size: int
) -> None:
    monkeypatch.setattr(layout, "BLOCKS_PER_OBJECT", 2)
    choices, s3, name = random.Random(size), minio.s3(), f"format-{size}"
    data, copy, client = choices.randbytes(size), CopyLayout(uuid4(), uuid4(), size), InterruptedClient()
    s3.create_bucket(Bucket=name)
    tier = TierRow(name="COLD", url=minio.url, region=minio.region, bucket=name, access_key=minio.access_key)
    bucket = TierBucket(client, tier, TierSecrets(bytes(32), minio.secret_key))

    async def content() -> AsyncGenerator[bytes]:
        yield data

    try:
        await bucket.write(copy, content())
        await bucket.verify_presence(copy)
        for start, stop in [(0, size), (size - 1, size), *(sorted(choices.sample(range(size), 2)) for _ in range(20))]:
            assert b"".join([piece async for piece in bucket.read(copy, start, stop)]) == data[start:stop]
        first, second, *_ = (extent.key for extent in copy.objects())
        s3.copy_object(Bucket=name, Key=second, CopySource=f"{name}/{first}")
        with pytest.raises(TierCopyDamaged):
            await bucket.verify(copy)
        s3.put_object(Bucket=name, Key=first, Body=b"short")
        with pytest.raises(TierCopyDamaged):
            await bucket.verify_presence(copy)
        await bucket.delete(copy)
    finally:
        await client.close()
    assert s3.list_objects_v2(Bucket=name)["KeyCount"] == 0
