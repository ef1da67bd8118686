"""The job that verifies lost versions again, so that the cluster's status recovers when their data is back."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from typing import Final

from dataplane.jobs.verify.blob_check import BlobVerifier
from dataplane.jobs.verify.verdicts import VerifyDepth, VerifyTotals
from dataplane.jobs.verify.verify import BucketVerifier
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.listings.inventory import Inventory
from dataplane.metadata.redundancy.lost_versions import LostVersion, LostVersionRows, LostVersions
from dataplane.shards.reading.reader import ShardReader
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import LONG_IDLE_INTERVAL_SECONDS, PeriodicJob

RECHECK: Final = "recheck-lost-versions"
POLL_SECONDS: Final = 10.0
MAX_PAUSE_SECONDS: Final = 86400.0


def is_due(entry: LostVersion, fingerprint: str, now: float) -> bool:
    """Return whether to verify a version again. A check may download it, so the pause doubles while nothing changes."""
    pause_seconds = min(max(entry.checked_at - entry.found_at, POLL_SECONDS), MAX_PAUSE_SECONDS)
    return fingerprint != entry.fingerprint or abs(now - entry.checked_at) >= pause_seconds


class LostVersionRecheck:
    def __init__(self, pool: MetadataPool, reader: ShardReader, retry_repairs: Callable[[], Awaitable[object]]) -> None:
        """Create the job. `retry_repairs` repeats failed repairs, which count as losses until they have run again."""
        self._retry_repairs = retry_repairs
        self._rows = LostVersionRows(pool)
        self._verifier = partial(create_verifier, pool, reader)

    def periodic_job(self, leases: LeaseManager) -> PeriodicJob:
        async def has_work() -> bool:
            return bool(await self._due_entries())

        return leases.periodic(
            RECHECK, self.run, POLL_SECONDS, is_due=has_work, rest_seconds=LONG_IDLE_INTERVAL_SECONDS
        )

    async def run(self, _lease: HeldLease | None = None) -> None:
        due = await self._due_entries()
        outcomes: dict[int, LostVersion | None] = {}
        with ThreadPoolExecutor(1, thread_name_prefix="digest") as digests:
            verifiers = {depth.value: self._verifier(depth, digests) for depth in VerifyDepth}
            for row_id, entry in due.items():
                # The fingerprint is taken first, so that a repair during the check leads to another check.
                state = (await self._rows.describe([row_id])).get(row_id)
                if state is None or (await verifiers[entry.depth].verify_row(entry.bucket_id, row_id)).is_readable:
                    outcomes[row_id] = None
                else:
                    outcomes[row_id] = replace(entry, fingerprint=state.fingerprint, checked_at=time.time())
        await self._rows.change(partial(_apply, due, outcomes))
        if None in outcomes.values():
            await self._retry_repairs()

    async def _due_entries(self) -> dict[int, LostVersion]:
        listed, now = (await self._rows.read()).listed, time.time()
        states = await self._rows.describe(listed)
        return {
            row_id: entry
            for row_id, entry in listed.items()
            if row_id not in states or is_due(entry, states[row_id].fingerprint, now)
        }


def create_verifier(
    pool: MetadataPool, reader: ShardReader, depth: VerifyDepth, digests: ThreadPoolExecutor
) -> BucketVerifier:
    inventory, totals = Inventory(pool), VerifyTotals()
    blobs = BlobVerifier(inventory, reader.transport, reader.envelope, digests, totals, depth=depth, tiers=reader.tiers)
    return BucketVerifier(inventory, blobs, reader.envelope, totals, depth=depth)


def _apply(checked: dict[int, LostVersion], outcomes: dict[int, LostVersion | None], lost: LostVersions) -> None:
    for row_id, outcome in outcomes.items():
        if lost.listed.get(row_id) != checked[row_id]:
            continue  # `anvil verify` has a newer result.
        if outcome is None:
            del lost.listed[row_id]
        else:
            lost.listed[row_id] = outcome
