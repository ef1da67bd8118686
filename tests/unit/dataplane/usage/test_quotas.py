"""What a worker lets in of a quota: how often it asks what is held, and whom it refuses."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.tenant_limits import Quota, Quotas, QuotaUsage, TenantShare
from dataplane.errors import StorageQuotaExceeded
from dataplane.objects.bytes_body import BytesBody
from dataplane.ports import Body
from dataplane.usage.quotas import USAGE_CACHE_SECONDS, QuotaEnforcer

BUCKET = BucketRecord(7, "photos", 1, "acme", "us-east-1", datetime.now(UTC))


class Region:
    """What is held, a clock, and how often somebody looked. A look takes a turn of the loop."""

    def __init__(self) -> None:
        self.held_bytes = self.held_objects = 0
        self.looks: list[Sequence[int]] = []
        self.seconds = 0.0
        self.keeper = QuotaEnforcer(self, self.share_of, self)

    async def held(self, bucket_ids: Sequence[int]) -> QuotaUsage:
        self.looks.append(bucket_ids)
        await asyncio.sleep(0)
        return QuotaUsage(self.held_objects, self.held_bytes)

    async def vector_bytes(self, tenant_id: int) -> int:
        return 0

    async def share_of(self, tenant_id: int) -> TenantShare:
        return TenantShare([7, 8])

    def now(self) -> datetime:
        raise AssertionError("ages are durations")

    def monotonic(self) -> float:
        self.seconds += 0.000_001
        return self.seconds

    async def write(self, bucket: BucketRecord, size: int, objects: int = 1) -> None:
        async with self.keeper.reserve_quota(bucket, objects=objects, size=size):
            self.held_bytes += size
            self.held_objects += objects


@pytest.fixture
def region() -> Region:
    return Region()


def with_quota(size: int | None = None, objects: int | None = None, *, tenant: Quota | None = None) -> BucketRecord:
    return replace(BUCKET, quotas=Quotas(Quota(size, objects), tenant or Quota()))


async def test_nothing_is_asked_where_there_is_no_quota(region: Region) -> None:
    await region.write(BUCKET, 1 << 40)
    assert region.looks == []


async def test_far_from_the_quota_one_look_serves_many_writes(region: Region) -> None:
    bucket = with_quota(1000)
    for _ in range(100):
        await region.write(bucket, 1)
    assert len(region.looks) == 1
    region.seconds += USAGE_CACHE_SECONDS
    await region.write(bucket, 1)
    assert len(region.looks) == 2


@pytest.mark.parametrize(
    ("quota", "seconds"), [(Quota(400 << 30), 100), (Quota(400 << 30, 2_000_000), 20), (Quota(1 << 50), 300)]
)
async def test_the_usage_is_reloaded_when_others_could_have_reached_the_quota(
    region: Region, quota: Quota, seconds: int
) -> None:
    bucket = with_quota(tenant=quota)
    await region.write(bucket, 1)
    region.seconds += seconds - 1
    await region.write(bucket, 1)
    assert len(region.looks) == 1
    region.seconds += 1
    region.held_bytes = quota.bytes or 0
    with pytest.raises(StorageQuotaExceeded):
        await region.write(bucket, 1)


async def test_the_last_byte_fits_and_one_more_does_not(region: Region) -> None:
    bucket = with_quota(1000)
    for _ in range(10):
        await region.write(bucket, 100)
    with pytest.raises(StorageQuotaExceeded) as caught:
        await region.write(bucket, 1)
    assert (
        str(caught.value)
        == "The quota of the bucket 'photos' is 1000 bytes: 1000 bytes are used, and 1 byte more were asked for."
    )
    await region.write(bucket, 0)


async def test_who_deletes_may_write_at_once(region: Region) -> None:
    bucket = with_quota(objects=1)
    await region.write(bucket, 5)
    with pytest.raises(StorageQuotaExceeded, match="1 objects: 1 are used"):
        await region.write(bucket, 5)
    region.held_objects = 0
    await region.write(bucket, 5)


async def test_writes_in_the_air_count_and_failed_ones_do_not(region: Region) -> None:
    bucket = with_quota(10)
    async with region.keeper.reserve_quota(bucket, objects=1, size=6):
        with pytest.raises(StorageQuotaExceeded):
            await region.write(bucket, 5)
    region.held_bytes = 0
    with pytest.raises(RuntimeError, match="broken"):
        async with region.keeper.reserve_quota(bucket, objects=1, size=6):
            raise RuntimeError("broken")
    await region.write(bucket, 10)


async def test_many_workers_pass_over_a_quota_by_nothing_as_long_as_they_take_turns(region: Region) -> None:
    """Each knows only what it wrote itself since its last look."""
    bucket, workers = with_quota(10_000), [QuotaEnforcer(region, region.share_of, region) for _ in range(8)]
    written = 0
    while len(workers) > 0:
        for worker in tuple(workers):
            try:
                async with worker.reserve_quota(bucket, objects=1, size=10):
                    region.held_bytes += 10
                    written += 10
            except StorageQuotaExceeded:
                workers.remove(worker)
    assert written == 10_000
    assert len(region.looks) < 500


async def test_the_tenants_quota_is_over_all_its_buckets(region: Region) -> None:
    bucket = with_quota(100, tenant=Quota(10))
    region.held_bytes = 8
    with pytest.raises(StorageQuotaExceeded, match="the tenant 'acme' is 10 bytes: 8 bytes are used, and 3 bytes more"):
        await region.write(bucket, 3)
    assert region.looks == [[7], [7, 8]]
    region.held_bytes = 0
    for _ in range(10):
        await region.write(bucket, 1)  # what the tenant refused was not kept from the bucket's


async def test_askers_share_a_look(region: Region) -> None:
    bucket = with_quota(1000)
    await asyncio.gather(*(region.write(bucket, 1) for _ in range(50)))
    assert len(region.looks) <= 2


async def test_a_body_without_a_length_is_stopped_where_the_quota_ends(region: Region) -> None:
    class Unannounced(BytesBody):
        length = None  # type: ignore[assignment]

        async def pieces(self):  # type: ignore[no-untyped-def]
            for _ in range(5):
                yield b"abc"

    body: Body = Unannounced(b"")
    taken = b""
    with pytest.raises(StorageQuotaExceeded, match="9 bytes are used, and 3 bytes more"):
        async with region.keeper.reserve_quota(with_quota(10), objects=1, size=0) as room:
            async for piece in room.bounded(body).pieces():
                taken += piece
    assert taken == b"abcabcabc"
    await region.write(with_quota(10), 10)


async def test_copies_on_many_workers_do_not_outrun_the_cached_usage(region: Region) -> None:
    """A copy shares its source's data, so it adds gigabytes within milliseconds."""
    bucket = with_quota(1 << 40)
    workers = [QuotaEnforcer(region, region.share_of, region) for _ in range(64)]
    for region.keeper in workers:
        await region.write(bucket, 1)
    for region.keeper in workers * 20:
        region.seconds += 0.1
        with suppress(StorageQuotaExceeded):
            await region.write(bucket, 5 << 30)
    assert region.held_bytes >> 30 == 1020
