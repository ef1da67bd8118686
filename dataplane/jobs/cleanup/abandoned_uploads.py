"""Aborts abandoned multipart uploads, whose parts occupy space without appearing in object listings.

An upload is abandoned if it is older than the idle limit and has received no part within that time.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence

from dataplane.metadata.uploads.upload_cleanup import OldUpload, UploadCleanup
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import PeriodicJob
from dataplane.telemetry import metrics

logger = logging.getLogger("dataplane.jobs.cleanup.abandoned_uploads")

INTERVAL_SECONDS = 900.0
"""The interval between runs, unless the idle limit is shorter."""
BATCH_SIZE = 100


class AbandonedUploadsJob:
    def __init__(self, uploads: UploadCleanup, idle_seconds: float) -> None:
        if idle_seconds <= 0:
            raise ValueError(f"uploads cannot be abandoned after {idle_seconds} s; leave the job out instead")
        self._uploads = uploads
        self._idle_seconds = idle_seconds

    def periodic_job(self, keeper: LeaseManager) -> PeriodicJob:
        return keeper.periodic("abandoned-uploads", self.run, min(INTERVAL_SECONDS, self._idle_seconds))

    async def run(self, lease: HeldLease) -> None:
        aborted, last = 0, None
        while page := await self._page(last):
            for upload in page:
                if await self._uploads.abort_if_idle(lease, upload, idle_seconds=self._idle_seconds):
                    aborted += 1
                    metrics.UPLOADS_ABANDONED.inc()
            last = page[-1]
        if aborted:
            logger.info("Aborted abandoned uploads", extra={"uploads": aborted, "idle_seconds": self._idle_seconds})

    async def _page(self, after: OldUpload | None) -> Sequence[OldUpload]:
        return await self._uploads.old_uploads(idle_seconds=self._idle_seconds, after=after, limit=BATCH_SIZE)
