"""The periodic jobs of tiering: checking tiers, scrubbing their content, and applying new settings to old objects."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Collection, Iterator
from functools import partial
from uuid import UUID

from dataplane.errors import EncryptionKeyMissing, TierCopyDamaged, TierUnavailable
from dataplane.jobs.scans.passes import PassProgress, PassRunner
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.tiers.blob_classes import BlobClassRows
from dataplane.metadata.tiers.copy_rows import RecordedCopy, TierCopyRows
from dataplane.metadata.tiers.lookups import tier_ids
from dataplane.tasks.registry import PeriodicJob
from dataplane.telemetry import metrics
from dataplane.tiers.layout import CopyLayout
from dataplane.tiers.retries import PATIENT
from dataplane.tiers.store import CACHE_SECONDS, TierStore
from dataplane.tiers.versioning import versioning_problem

logger = logging.getLogger("dataplane.jobs.tiering.upkeep")

SCRUB = "tier-scrub"
BACKFILL = "storage-classes"
CHECK_SECONDS = 30.0
SCRUB_CONCURRENCY = 4
RESCRUB_SECONDS = 86400.0
"""The delay before the next scrub if this one found missing copies or could not check some."""


class TierUpkeep:
    def __init__(
        self,
        pool: MetadataPool,
        tiers: TierStore,
        passes: PassRunner,
        *,
        drive_classes: Collection[str],
        scrub_seconds: float,
    ) -> None:
        """Create the jobs. `drive_classes` are the storage classes that are tied to a type of drive."""
        self._pool = pool
        self._copies = TierCopyRows(pool)
        self._tiers = tiers
        self._passes = passes
        self._drive_classes = drive_classes
        self._scrub_seconds = scrub_seconds
        self._known: dict[str, int] = {}
        self._samples: dict[int, UUID] = {}

    def periodic_jobs(self) -> list[PeriodicJob]:
        seconds = min(CHECK_SECONDS, self._scrub_seconds or CHECK_SECONDS)
        jobs = [PeriodicJob("check-tiers", self.check, seconds), PeriodicJob(BACKFILL, self.backfill, seconds)]
        return [*jobs, PeriodicJob(SCRUB, self.scrub, seconds)] if self._scrub_seconds else jobs

    async def check(self) -> None:
        """Check each tier from this node, and publish the results."""
        before, self._known = self._known, await tier_ids(self._pool)
        for name in before.keys() - self._known.keys():
            metrics.TIER_UP.labels(name).set(metrics.ENDED)
            metrics.TIER_MISSING.labels(name).set(metrics.ENDED)
        await asyncio.gather(*(self._check(name, tier_id) for name, tier_id in self._known.items()))

    async def _check(self, name: str, tier_id: int) -> None:
        problem = warning = ""
        try:
            bucket = await self._tiers.bucket(tier_id)
            await bucket.check_reads()
            await bucket.check_versioning()
            if bucket.refuses_writes or (bucket.versioning.needs_test and not bucket.tier.paused):
                await bucket.check_writes()
            await bucket.require_lasting(await self._sample(tier_id) if bucket.hides_rules else None)
            if bucket.versioning.keeps_deleted_objects:
                warning = versioning_problem(name)
        except TierUnavailable as error:
            problem = error.detail
        except EncryptionKeyMissing as error:
            problem = str(error)
        metrics.TIER_UP.labels(name).set(not problem)
        metrics.TIER_MISSING.labels(name).set(await self._copies.count_missing(tier_id))
        await self._copies.set_problem(tier_id, problem or warning)

    async def _sample(self, tier_id: int) -> CopyLayout | None:
        """Return the tier's oldest copy, which a lifecycle rule reaches first.

        The search resumes where it ended, so that it does not pass the older copies of other tiers at every check.
        """
        copy = await self._copies.first_of_tier(tier_id, self._samples.get(tier_id, UUID(int=0)))
        if copy is None:
            return None
        self._samples[tier_id] = copy.id
        return CopyLayout(copy.id, copy.blob_id, copy.size)

    async def backfill(self) -> None:
        """Queue the placement of existing objects once their class has got drives or a tier."""
        placed = dict.fromkeys(self._drive_classes, "drives") | {name: str(each) for name, each in self._known.items()}
        if placed:
            await self._passes.run(
                BACKFILL,
                partial(self._backfill, placed),
                due=lambda state: state.began is not None or not placed.items() <= state.about.items(),
            )

    async def _backfill(self, placed: dict[str, str], progress: PassProgress) -> None:
        state, rows = progress.state, BlobClassRows(self._pool)
        if not placed.items() <= state.about.items():
            state.place, state.about = "", state.about | placed
        while (last := await rows.track_page(int(state.place or 0))) is not None:
            await progress.reached(str(last))

    async def scrub(self) -> None:
        if self._known:
            await self._passes.run(
                SCRUB, self._scrub, due=lambda state: state.due(self._passes.now(), self._scrub_seconds)
            )

    async def _scrub(self, progress: PassProgress) -> float | None:
        async def check_each(waiting: Iterator[RecordedCopy]) -> None:
            for copy in waiting:
                progress.count(await self._scrub_copy(copy))

        while page := await self._copies.page(UUID(progress.state.place or "0" * 32)):
            waiting = iter(page)
            await asyncio.gather(*(check_each(waiting) for _ in range(SCRUB_CONCURRENCY)))
            await progress.reached(str(page[-1].id))
        return RESCRUB_SECONDS if progress.state.counts.keys() & {"missing", "unchecked"} else None

    async def _scrub_copy(self, copy: RecordedCopy) -> str:
        """Check that a copy is on its tier, and return the name under which to count it."""
        if not copy.is_used:
            await self._copies.requeue(copy)
            return "unused"
        try:
            bucket = await self._tiers.bucket(copy.tier_id, max_age_seconds=CACHE_SECONDS)
            await bucket.verify_presence(CopyLayout(copy.id, copy.blob_id, copy.size), PATIENT)
        except TierCopyDamaged as damage:
            if not await self._copies.mark_missing(copy.id, is_missing=True):
                return "unused"  # Its object was deleted during the check.
            logger.error("A blob is missing from its tier", extra={"blob": str(copy.blob_id), "reason": damage.reason})
            return "missing"
        except TierUnavailable:
            return "unchecked"
        if copy.is_missing:
            await self._copies.mark_missing(copy.id, is_missing=False)
        return "present"
