"""A bucket's scan for versions to replicate is neither held back by other buckets nor cut short by an earlier scan."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from datetime import UTC, datetime

from dataplane.contracts.buckets import BucketRecord
from dataplane.lifecycle.rules import RuleFilter
from dataplane.metadata.store import MetadataStore
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tasks.task_rows import TaskRows
from dataplane.replication.backfill import ReplicationBackfill, bucket_task
from dataplane.replication.job import key_task
from dataplane.replication.key_task import PAUSED_PRIORITY
from dataplane.replication.rows import ReplicationRows
from dataplane.replication.rules import ReplicationConfig, ReplicationRule, write_replication
from tests.support import metadata


async def test_a_backlog_neither_stops_nor_overtakes_the_scan_of_another_bucket(store: MetadataStore) -> None:
    queue, rows = TaskRows(store.pool, "test"), ReplicationRows(store.pool)
    await queue.enqueue([key_task(12, key) for key in "abc"])
    for task in await queue.claim(TaskKind.REPLICATE_OBJECT, 3, 60):
        await queue.release(task, "paused", priority=PAUSED_PRIORITY)
    assert (await rows.has_queued(12, 3), await rows.has_queued(1, 1)) == (True, False)
    await queue.enqueue([key_task(1, "scanned", priority=1)])
    [first] = await queue.claim(TaskKind.REPLICATE_OBJECT, 1, 60)
    assert first.payload["key"] == "scanned"


async def test_a_scan_that_is_started_again_during_a_page_begins_at_the_first_key(
    store: MetadataStore, regional_url: str
) -> None:
    bucket, queue = metadata.make_bucket(regional_url), TaskRows(store.pool, "test")
    rule = ReplicationRule("all", True, RuleFilter(), "copies", datetime(2020, 1, 1, tzinfo=UTC))

    class OneBucket:
        async def bucket_ids(self) -> Sequence[int]:
            return [bucket.id]

        async def named(self, name: str) -> None:
            return None

        async def of(self, bucket_ids: Collection[int]) -> Sequence[tuple[BucketRecord, str]]:
            return [(bucket, write_replication(ReplicationConfig((rule,), "")))]

    await store.put(bucket, metadata.make_inline(bucket, "key"))
    metadata.rows(regional_url, "UPDATE object_version SET replication = 'COMPLETED' RETURNING id")
    scan, first = ReplicationBackfill(OneBucket(), ReplicationRows(store.pool), queue), bucket_task(bucket.id)
    await queue.enqueue([first])
    await queue.enqueue([bucket_task(bucket.id, verify=True)])
    await scan.run(first.payload)
    [following] = await queue.claim(TaskKind.REPLICATE_BUCKET, 1, 60)
    await scan.run(following.payload)
    assert metadata.rows(regional_url, "SELECT replication FROM object_version WHERE key = 'key'") == [("PENDING",)]
