"""The keys that wait for a paused remote do not hold back the replication of other buckets."""

from __future__ import annotations

from dataplane.metadata.store import MetadataStore
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tasks.task_rows import TaskRows
from dataplane.replication.job import key_task
from dataplane.replication.key_task import PAUSED_PRIORITY
from dataplane.replication.rows import ReplicationRows


async def test_a_backlog_neither_stops_nor_overtakes_the_scan_of_another_bucket(store: MetadataStore) -> None:
    queue, rows = TaskRows(store.pool, "test"), ReplicationRows(store.pool)
    await queue.enqueue([key_task(12, key) for key in "abc"])
    for task in await queue.claim(TaskKind.REPLICATE_OBJECT, 3, 60):
        await queue.release(task, "paused", priority=PAUSED_PRIORITY)
    assert (await rows.has_queued(12, 3), await rows.has_queued(1, 1)) == (True, False)
    await queue.enqueue([key_task(1, "scanned", priority=1)])
    [first] = await queue.claim(TaskKind.REPLICATE_OBJECT, 1, 60)
    assert first.payload["key"] == "scanned"
