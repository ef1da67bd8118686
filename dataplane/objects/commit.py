"""Commits the metadata of a durably stored body, and handles its shards if the commit fails.

If the commit is rejected, the shards are removed. If its outcome is unknown, they remain, because they may be
referenced. The orphan sweep removes them if they are not. Cancelling the caller does not interrupt a commit that has
shards.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

from dataplane.errors import DomainError, MetadataUnavailable
from dataplane.objects.ingest import StoredBody
from dataplane.runtime.failpoints import hit
from dataplane.telemetry import metrics

logger = logging.getLogger("dataplane.objects.commit")

Result = TypeVar("Result")


class Committer:
    """Runs metadata commits to completion. Each process has one instance."""

    def __init__(self) -> None:
        self._running: set[asyncio.Task[Any]] = set()

    async def close(self) -> None:
        """Wait for the commits that are in progress."""
        if self._running:
            await asyncio.wait(self._running)

    async def commit(self, stored: StoredBody, work: Callable[[], Awaitable[Result]]) -> Result:
        """Run `work`, the metadata transaction for the body `stored`, and return its result or raise its error."""
        hit("objects.before_commit")
        if stored.writer is None:
            # There are no shards to clean up, so no task is needed.
            result = await work()
        else:
            task = asyncio.create_task(self._guarded(stored, work))
            self._running.add(task)
            task.add_done_callback(self._forget)
            result = await asyncio.shield(task)
        hit("objects.after_commit")
        return result

    def _forget(self, task: asyncio.Task[Any]) -> None:
        self._running.discard(task)
        if not task.cancelled():
            task.exception()  # If the client has gone, asyncio would log even a failed precondition as an error.

    async def _guarded(self, stored: StoredBody, work: Callable[[], Awaitable[Result]]) -> Result:
        try:
            return await work()
        except BaseException as error:
            if isinstance(error, DomainError) and not isinstance(error, MetadataUnavailable):
                await stored.discard()
            else:
                metrics.BLOB_WRITES_ORPHANED.inc()
                logger.error(
                    "Commit outcome unknown; its shards are kept",
                    extra={"blob": str(stored.blob.id) if stored.blob else "", "reason": repr(error)},
                )
            raise
