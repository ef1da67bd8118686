"""`backup restore --repair` releases the old shards only after it has read the new ones back."""

from __future__ import annotations

import os
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest

from anvil_durability.backup.bucket.content_repair import ContentRepair
from anvil_durability.backup.bucket.objects import BucketRestoreReport
from anvil_durability.backup.cluster_stores import ClusterStores
from anvil_durability.backup.targets.base import FolderTarget
from dataplane.contracts.objects import ObjectAttributes
from dataplane.contracts.storage import BlobRecord
from dataplane.crypto.envelope import Envelope
from dataplane.shards.blob_ids import new_blob_id
from dataplane.shards.maintenance.coded_content import write_content
from dataplane.shards.reading.coded_segments import read_content
from dataplane.shards.writing.store_selection import WriteSettings
from dataplane.tiers.store import TierStore
from dataplane.transport.base import ShardFailure
from tests.support.crashes.damage import flip, shard_file
from tests.support.engine import RING, MemoryBody
from tests.support.metadata import rows, take_lease
from tests.support.postgres import Databases
from tests.support.store_passes import pass_bench


async def test_a_blob_keeps_its_old_shards_if_a_new_one_is_corrupt(databases: Databases, tmp_path: Path) -> None:
    async with pass_bench(databases, tmp_path) as bench:
        objects, stores, body = bench.engine.objects, bench.engine.stores, os.urandom(300_000)
        await objects.put(bench.bucket, "key", MemoryBody(body), ObjectAttributes())
        old = (await objects.open(bench.bucket, "key")).blob
        assert old is not None
        saved = [bytes(segment) async for segment in read_content(stores.transport, old)]
        for index in range(old.profile.m + 1):
            shard_file(stores, old, index).unlink()
        remaining = set(stores.shard_files())

        async def segments() -> AsyncIterator[bytes]:
            for segment in saved:
                yield segment

        async def write(blob: BlobRecord) -> BlobRecord:
            blob = replace(blob, coded_as=new_blob_id())
            return await write_content(stores.transport, blob, segments(), WriteSettings())

        async def write_to_bad_drive(blob: BlobRecord) -> BlobRecord:
            blob = await write(blob)
            flip(shard_file(stores, blob, blob.profile.shards - 1), 5000)
            return blob

        cluster = ClusterStores(bench.metadata.pool, stores.transport, TierStore(bench.metadata.pool, RING))
        report = BucketRestoreReport(print)
        lease = take_lease(bench.url, "restore/1")
        repair = ContentRepair(
            cluster, FolderTarget(tmp_path), Envelope(RING), WriteSettings(), write_to_bad_drive, lease, report
        )
        with pytest.raises(ShardFailure, match="could not be read back from store"):
            await repair.repair_blob(old.id)
        assert (report.repaired, set(stores.shard_files())) == (0, remaining)
        assert not rows(bench.url, "SELECT FROM task WHERE kind = 'DeleteObject'")

        assert await replace(repair, write_from_backup=write).repair_blob(old.id) is None
        assert report.repaired == 1
        assert await bench.engine.read_all(await objects.open(bench.bucket, "key")) == body
