"""Requests to a tier in MinIO through a proxy that makes them fail."""

from __future__ import annotations

import asyncio
import os
import secrets
from collections.abc import AsyncGenerator, AsyncIterator
from dataclasses import dataclass, replace
from uuid import uuid4

import pytest

from anvil.s3.backoff import Backoff
from dataplane.errors import TierCopyDamaged, TierUnavailable
from dataplane.metadata.models import TierRow
from dataplane.tiers import outage, retries
from dataplane.tiers.bucket import TierBucket
from dataplane.tiers.layout import BLOCK_BYTES, CopyLayout
from dataplane.tiers.retries import FAIL_FAST, PATIENT, RetryLimits
from dataplane.tiers.secrets import TierSecrets
from dataplane.transport.remote_s3 import BodyLengthError, RemoteS3Client
from tests.support.programs.faulty_proxy import QUICK_FAULTS, STALLS, Fault, FaultyProxy, faulty_proxy
from tests.support.programs.other_stores import OtherStore, minio
from tests.support.waiting import PATIENCE_SECONDS, until

__all__ = ["minio"]

DATA = os.urandom(3 * BLOCK_BYTES)
BRIEFLY_PATIENT = replace(PATIENT, outage_seconds=1.5)


async def stream(data: bytes) -> AsyncGenerator[bytes]:
    yield data


@dataclass
class ProxiedTier:
    bucket: TierBucket
    proxy: FaultyProxy

    async def write(self) -> CopyLayout:
        copy = CopyLayout(uuid4(), uuid4(), len(DATA))
        await self.bucket.write(copy, stream(DATA))
        return copy

    async def read(self, copy: CopyLayout, limits: RetryLimits | None = None, start: int = 0) -> bytes:
        return b"".join([piece async for piece in self.bucket.read(copy, start, copy.size, limits)])

    async def assert_unavailable(self, copy: CopyLayout, limits: RetryLimits | None = None) -> None:
        with pytest.raises(TierUnavailable) as raised:
            await self.read(copy, limits)
        assert not isinstance(raised.value, TierCopyDamaged)


@pytest.fixture
async def tier(minio: OtherStore, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[ProxiedTier]:
    monkeypatch.setattr(retries, "ATTEMPT_BACKOFF", Backoff(0.001))
    monkeypatch.setattr(retries, "ROUND_BACKOFF", Backoff(0.01, max_seconds=0.1))
    monkeypatch.setattr(outage, "PROBE_INTERVAL_SECONDS", 0.05)
    minio.s3().create_bucket(Bucket=(name := f"cold-{secrets.token_hex(4)}"))
    with faulty_proxy(minio.url) as proxy:
        row = TierRow(name="COLD", url=proxy.url, region=minio.region, bucket=name, access_key=minio.access_key)
        client = RemoteS3Client()
        bucket = TierBucket(client, row, TierSecrets(bytes(32), minio.secret_key))
        yield ProxiedTier(bucket, proxy)
        bucket.close()
        await client.close()


@pytest.mark.parametrize("fault", QUICK_FAULTS)
async def test_a_few_failed_requests_are_retried_even_for_clients(tier: ProxiedTier, fault: Fault) -> None:
    copy = await tier.write()
    for start in (0, BLOCK_BYTES + 1):
        tier.proxy.fail(fault, times=3)
        assert await tier.read(copy, FAIL_FAST, start) == DATA[start:]
    for request in (tier.bucket.verify_presence(copy), tier.bucket.delete(copy)):
        tier.proxy.fail(fault, times=1)
        await request
    for method in ("PUT", "GET", "DELETE"):
        tier.proxy.fail(fault, times=1, only=lambda request, method=method: request.method == method)
    await tier.bucket.check_writes()
    tier.proxy.fail(fault, times=1)
    await tier.bucket.check_reads()
    with pytest.raises(TierCopyDamaged):
        await tier.read(copy)


@pytest.mark.parametrize("fault", STALLS)
async def test_backups_and_checks_survive_a_stall(
    tier: ProxiedTier, monkeypatch: pytest.MonkeyPatch, fault: Fault
) -> None:
    copy = await tier.write()
    monkeypatch.setattr(retries, "TIMEOUT_SECONDS", 0.5)
    tier.proxy.fail(fault, times=1)
    assert await tier.read(copy) == DATA
    tier.proxy.fail(fault, times=1)
    await tier.bucket.check_reads()


@pytest.mark.parametrize("fault", [Fault.RESET, Fault.SLOW_DOWN])
async def test_backups_wait_for_an_outage_while_clients_fail(tier: ProxiedTier, fault: Fault) -> None:
    copy = await tier.write()
    tier.proxy.fail(fault)
    async with asyncio.TaskGroup() as group:
        first = group.create_task(tier.read(copy))
        await until(lambda: len(tier.proxy.faults) > 30, "several probes have failed")
        second = group.create_task(tier.read(copy))
        await tier.assert_unavailable(copy, FAIL_FAST)
        tier.proxy.recover()
    assert first.result() == second.result() == DATA


@pytest.mark.parametrize("fault", [Fault.RESET, Fault.SLOW_DOWN, Fault.STALL])
async def test_a_tier_that_stays_down_costs_one_wait_and_is_used_when_it_returns(
    tier: ProxiedTier, monkeypatch: pytest.MonkeyPatch, fault: Fault
) -> None:
    copy = await tier.write()
    monkeypatch.setattr(retries, "TIMEOUT_SECONDS", 0.5)
    tier.proxy.fail(fault)
    await tier.assert_unavailable(copy, BRIEFLY_PATIENT)
    async with asyncio.timeout(PATIENCE_SECONDS):  # A wait for each read would take 25 minutes.
        for _ in range(1000):
            await tier.assert_unavailable(copy, BRIEFLY_PATIENT)
    tier.proxy.recover()
    await until(lambda: not tier.bucket.outage.reason, "a probe succeeds")
    assert await tier.read(copy, BRIEFLY_PATIENT) == DATA


async def test_objects_that_keep_failing_cost_one_wait_and_do_not_affect_others(tier: ProxiedTier) -> None:
    good, bad = await tier.write(), await tier.write()
    tier.proxy.fail(Fault.INTERNAL_ERROR, only=lambda request: str(bad.id) in request.target)
    await tier.assert_unavailable(bad, BRIEFLY_PATIENT)
    assert len(tier.proxy.faults) > retries.ATTEMPTS_PER_ROUND
    tier.proxy.faults.clear()
    await tier.assert_unavailable(bad, BRIEFLY_PATIENT)
    assert len(tier.proxy.faults) == retries.ATTEMPTS_PER_ROUND
    assert await tier.read(good, FAIL_FAST) == DATA


async def test_an_upload_and_a_deletion_reveal_versioning_that_the_status_hides(
    tier: ProxiedTier, minio: OtherStore
) -> None:
    bucket, evidence = tier.bucket, tier.bucket.versioning
    tier.proxy.fail(Fault.ACCESS_DENIED, only=lambda request: "versioning" in request.target)
    await bucket.check_versioning()
    assert evidence.needs_test
    await bucket.check_writes()
    assert (evidence.needs_test, evidence.keeps_deleted_objects) == (False, False)
    minio.s3().put_bucket_versioning(Bucket=bucket.tier.bucket, VersioningConfiguration={"Status": "Enabled"})
    copy = await tier.write()
    assert evidence.needs_test
    await bucket.delete(copy)
    left = minio.s3().list_object_versions(Bucket=bucket.tier.bucket).keys() & {"Versions", "DeleteMarkers"}
    assert (left, evidence.keeps_deleted_objects) == (set(), False)
    tier.proxy.fail(Fault.ACCESS_DENIED, only=lambda request: "versionId" in request.target)
    await bucket.delete(await tier.write())
    assert evidence.keeps_deleted_objects


async def test_permanent_errors_are_not_retried(tier: ProxiedTier, minio: OtherStore) -> None:
    copy, s3, name = await tier.write(), minio.s3(), tier.bucket.tier.bucket
    [key] = (extent.key for extent in copy.objects())
    stored = s3.get_object(Bucket=name, Key=key)["Body"].read()
    tier.proxy.requests.clear()
    tier.proxy.fail(Fault.ACCESS_DENIED, times=1)
    await tier.assert_unavailable(copy)
    for damaged in (stored[:-1], stored[::-1], b""):
        s3.put_object(Bucket=name, Key=key, Body=damaged)
        with pytest.raises(TierCopyDamaged):
            await tier.read(copy)
    s3.delete_object(Bucket=name, Key=key)
    s3.delete_bucket(Bucket=name)
    await tier.assert_unavailable(copy)
    assert len(tier.proxy.requests) == 5


@pytest.mark.parametrize("fault", [Fault.RESET, Fault.LOST_RESPONSE])
async def test_an_upload_whose_connection_is_lost_fails_at_once_and_alone(tier: ProxiedTier, fault: Fault) -> None:
    copy = await tier.write()
    tier.proxy.fail(fault, times=1)
    with pytest.raises(TierUnavailable):
        await asyncio.wait_for(tier.write(), 10)
    assert await tier.read(copy, FAIL_FAST) == DATA


@pytest.mark.parametrize("missing_bytes", [1, BLOCK_BYTES, len(DATA), -1])
async def test_a_source_of_the_wrong_length_stores_nothing(
    tier: ProxiedTier, minio: OtherStore, missing_bytes: int
) -> None:
    copy = CopyLayout(uuid4(), uuid4(), len(DATA) - 1)
    with pytest.raises(BodyLengthError):
        await asyncio.wait_for(tier.bucket.write(copy, stream(DATA[: max(0, copy.size - missing_bytes)])), 10)
    assert minio.s3().list_objects_v2(Bucket=tier.bucket.tier.bucket)["KeyCount"] == 0
