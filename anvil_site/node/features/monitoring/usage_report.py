"""Reports bucket usage by joining the engine's counters with the control plane's tenant and bucket names."""

from __future__ import annotations

import asyncio
from pathlib import Path

from django.db import close_old_connections

from anvil_site.observability.usage_table import BucketUsageEntry, UsageSummary, write_table
from control.services.buckets.bucket_pages import NamedBucket, page_after
from dataplane.metadata.journal.usage_rows import UsageRows
from dataplane.tasks.registry import LONG_IDLE_INTERVAL_SECONDS, PeriodicJob

INTERVAL_SECONDS = 15.0
PAGE_SIZE = 1000


class UsageReport:
    """A periodic job that writes the usage table for `/metrics` to `directory`."""

    def __init__(self, usage: UsageRows, region: str, directory: Path, *, page_size: int = PAGE_SIZE) -> None:
        self._usage = usage
        self._region = region
        self._directory = directory
        self._page_size = page_size

    def periodic_job(self) -> PeriodicJob:
        return PeriodicJob("usage-report", self.run, INTERVAL_SECONDS, LONG_IDLE_INTERVAL_SECONDS)

    async def run(self) -> None:
        summary = UsageSummary()
        last_id = 0
        while page := await asyncio.to_thread(self._page_after, last_id):
            usage_by_bucket = await self._usage.of([bucket.id for bucket in page])
            for bucket in page:
                figures = usage_by_bucket.get(bucket.id)  # A bucket that has always been empty has no row.
                size, versions = (figures.bytes, figures.versions) if figures else (0, 0)
                summary.add(BucketUsageEntry(bucket.tenant, bucket.name, size, versions))
            last_id = page[-1].id
        await asyncio.to_thread(write_table, self._directory, summary.table())

    def _page_after(self, bucket_id: int) -> list[NamedBucket]:
        close_old_connections()
        try:
            return page_after(bucket_id, region=self._region, limit=self._page_size)
        finally:
            close_old_connections()
