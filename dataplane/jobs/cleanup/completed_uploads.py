"""Deletes the records of completed multipart uploads once clients can no longer be expected to retry the completion."""

from __future__ import annotations

from typing import Protocol

from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseKeeper
from dataplane.tasks.registry import PeriodicJob

REMEMBERED_SECONDS = 24 * 3600.0
"""The time for which a completed upload is recorded. Clients normally retry within minutes."""

MAX_EVERY_SECONDS = 600.0
ROWS_AT_ONCE = 1000


class FinishedUploads(Protocol):
    async def forget_finished(self, lease: HeldLease, *, older_than_seconds: float, limit: int) -> int:
        """Delete up to `limit` expired records of completed uploads, and return their number."""
        ...


class ForgetUploads:
    def __init__(self, uploads: FinishedUploads, *, remembered_seconds: float = REMEMBERED_SECONDS) -> None:
        self._uploads = uploads
        self._remembered_seconds = remembered_seconds

    def periodic_job(self, keeper: LeaseKeeper) -> PeriodicJob:
        every_seconds = min(MAX_EVERY_SECONDS, max(1.0, self._remembered_seconds / 4))
        return keeper.periodic("forget-uploads", self.run, every_seconds)

    async def run(self, lease: HeldLease) -> None:
        gone = ROWS_AT_ONCE
        while gone == ROWS_AT_ONCE:
            gone = await self._uploads.forget_finished(
                lease, older_than_seconds=self._remembered_seconds, limit=ROWS_AT_ONCE
            )
