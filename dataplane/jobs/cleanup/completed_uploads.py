"""Deletes the records of completed multipart uploads once clients can no longer be expected to retry the completion."""

from __future__ import annotations

from typing import Protocol

from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import PeriodicJob

RETENTION_SECONDS = 24 * 3600.0
"""The time for which a completed upload is recorded. Clients normally retry within minutes."""

MAX_INTERVAL_SECONDS = 600.0
BATCH_SIZE = 1000


class FinishedUploads(Protocol):
    async def prune_completed(self, lease: HeldLease, *, older_than_seconds: float, limit: int) -> int:
        """Delete up to `limit` expired records of completed uploads, and return their number."""
        ...


class CompletedUploadsJob:
    def __init__(self, uploads: FinishedUploads, *, retention_seconds: float = RETENTION_SECONDS) -> None:
        self._uploads = uploads
        self._retention_seconds = retention_seconds

    def periodic_job(self, keeper: LeaseManager) -> PeriodicJob:
        every_seconds = min(MAX_INTERVAL_SECONDS, max(1.0, self._retention_seconds / 4))
        return keeper.periodic("forget-uploads", self.run, every_seconds)

    async def run(self, lease: HeldLease) -> None:
        deleted = BATCH_SIZE
        while deleted == BATCH_SIZE:
            deleted = await self._uploads.prune_completed(
                lease, older_than_seconds=self._retention_seconds, limit=BATCH_SIZE
            )
