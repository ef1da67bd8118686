"""Runs individual scrub and sweep passes over six real stores and a database, and collects their reports."""

from __future__ import annotations

import os
import random
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from uuid import UUID

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import NewVersion, ObjectAttributes
from dataplane.contracts.storage import BlobRecord, RepairReason
from dataplane.jobs.scans.losses import LossSweep
from dataplane.jobs.scans.orphans import OrphanSweep
from dataplane.jobs.scans.passes import PassState
from dataplane.jobs.scans.scrub import StoreScrub
from dataplane.jobs.scans.store_passes import PassSettings, StorePasses
from dataplane.metadata.redundancy.sweep_rows import RepairScanRows
from dataplane.metadata.store import MetadataStore
from dataplane.metadata.tasks.lease_rows import LeaseRows
from dataplane.objects.settings import ObjectSettings
from dataplane.runtime.clock import Clock
from dataplane.tasks.leased import LeaseManager
from tests.support.crashes.damage import write_blob
from tests.support.engine import Engine, MemoryBody, running_engine
from tests.support.metadata import make_bucket
from tests.support.postgres import Databases, django_connected_to

SETTINGS = PassSettings(
    scrub_bytes_per_second=1 << 40,
    scrub_interval_seconds=1000.0,
    sweep_interval_seconds=1000.0,
    orphan_grace_seconds=3600.0,
)


class WallClock:
    """The real time, as that of the files is, plus what a test adds. Durations are real."""

    def __init__(self) -> None:
        self.ahead_seconds = 0.0

    def now(self) -> datetime:
        return datetime.now(UTC) + timedelta(seconds=self.ahead_seconds)

    def monotonic(self) -> float:
        return time.monotonic()


@dataclass
class RecordedReports:
    """Stands for the repair queue."""

    seen: list[tuple[UUID, int, RepairReason]] = field(default_factory=list)
    parities: set[int] = field(default_factory=set)
    flushes: int = 0

    def report(self, blob_id: UUID, index: int, reason: RepairReason, *, parity: int = 0) -> None:
        self.seen.append((blob_id, index, reason))
        self.parities.add(parity)

    async def flush(self) -> None:
        self.flushes += 1


@dataclass
class PassBench:
    url: str
    engine: Engine
    metadata: MetadataStore
    rows: RepairScanRows
    leases: LeaseRows
    bucket: BucketRecord
    clock: WallClock
    reports: RecordedReports
    passes: StorePasses

    @property
    def paths(self) -> list[Path]:
        return self.engine.stores.paths

    async def put(self, key: str, size: int = 300_000) -> BlobRecord:
        """An object in shards, committed."""
        await self.engine.objects.put(self.bucket, key, MemoryBody(random.Random(key).randbytes(size)), PLAIN)
        version = await self.metadata.lookup(self.bucket, key)
        assert version is not None
        assert version.blob is not None
        return version.blob

    async def orphan(self, size: int = 300_000) -> BlobRecord:
        """Shards of a write that never came to its commit."""
        return await write_blob(self.engine.stores, os.urandom(size))

    async def commit(self, key: str, blob: BlobRecord) -> None:
        await self.metadata.put(self.bucket, NewVersion(self.bucket.id, key, blob.size, "etag", PLAIN, blob=blob))

    def scrub(self, number: int) -> StoreScrub:
        return self.passes.scrub(self.passes.stores[number - 1])

    def orphan_sweep(self, number: int) -> OrphanSweep:
        return self.passes.orphan_sweep(self.passes.stores[number - 1])

    def loss_sweep(self) -> LossSweep:
        return self.passes.loss_sweep()

    async def scrub_all(self) -> list[tuple[UUID, int, RepairReason]]:
        """A whole pass over every store; what it reported."""
        self.reports.seen.clear()
        self.clock.ahead_seconds += SETTINGS.scrub_interval_seconds
        for number in range(1, len(self.paths) + 1):
            await self.scrub(number).run()
        return self.reports.seen

    async def sweep_orphans(self) -> None:
        self.clock.ahead_seconds += SETTINGS.sweep_interval_seconds
        for number in range(1, len(self.paths) + 1):
            await self.orphan_sweep(number).run()

    async def state(self, name: str) -> PassState:
        return PassState.of(await self.leases.read_cursor(name))

    async def counts(self, name: str) -> dict[str, int]:
        """Of the last pass."""
        state = await self.state(name)
        assert state.last is not None, f"{name} has not ended"
        return state.last.counts

    def files(self) -> int:
        return len(self.engine.stores.shard_files())


PLAIN = ObjectAttributes()


@asynccontextmanager
async def pass_bench(
    databases: Databases,
    root: Path,
    *,
    known_since: float = 0.0,
    settings: PassSettings = SETTINGS,
    stores: int = 6,
    engine: ObjectSettings | None = None,
) -> AsyncIterator[PassBench]:
    """`known_since` is the registration of every store."""
    with django_connected_to(databases):
        bucket = make_bucket(databases.regional_url)
        metadata = MetadataStore(databases.regional_url, pool_size=4)
        await metadata.open()
        leases = LeaseRows()
        try:
            async with running_engine(root, metadata, stores=stores, settings=engine) as running:
                reports, clock = RecordedReports(), WallClock()
                rows = RepairScanRows(metadata.pool)
                passes = make_passes(running, rows, reports, leases, clock, settings=settings, known_since=known_since)
                try:
                    yield PassBench(
                        databases.regional_url, running, metadata, rows, leases, bucket, clock, reports, passes
                    )
                finally:
                    passes.close()
        finally:
            await leases.close()
            await metadata.close()


def make_passes(
    engine: Engine,
    rows: RepairScanRows,
    reports: RecordedReports,
    leases: LeaseRows,
    clock: Clock,
    *,
    settings: PassSettings = SETTINGS,
    known_since: float = 0.0,
) -> StorePasses:
    stores = engine.stores
    records = [replace(record, path=str(path)) for record, path in zip(stores.records, stores.paths, strict=True)]
    return StorePasses(
        records,
        {record.number: known_since for record in records},
        stores.transport,
        rows=rows,
        reports=reports,
        leases=leases,
        keeper=LeaseManager(leases, "steward"),
        settings=settings,
        clock=clock,
    )


def indexes_on(blob: BlobRecord, number: int) -> Sequence[int]:
    return [index for index, store in enumerate(blob.stores) if store == number]
