"""Runs a task worker on a real queue, in place of another node's steward."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from dataplane.metadata.store import MetadataStore
from dataplane.metadata.tasks.task_rows import TaskRows
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.registry import TaskDefinition, TaskRegistry
from dataplane.tasks.rules import PollInterval
from dataplane.tasks.worker import TaskWorker
from tests.support.metadata import rows


@asynccontextmanager
async def running_worker(store: MetadataStore, kind: TaskDefinition) -> AsyncIterator[None]:
    stop = asyncio.Event()
    worker = TaskWorker(TaskRows(store.pool, "other"), TaskRegistry([kind]), pacing=lambda: PollInterval(0.01, 0.02))
    task = asyncio.create_task(worker.run(stop))
    try:
        yield
    finally:
        stop.set()
        await task


def hold_lease(regional_url: str, name: str = "job") -> HeldLease:
    insert = "INSERT INTO lease (name, holder, token, expires) VALUES (%s, 'test', 1, now() + interval '1 hour')"
    rows(regional_url, f"{insert} ON CONFLICT DO NOTHING RETURNING name", [name])
    return HeldLease(name, "test", 1, 3600.0, 0.0)
