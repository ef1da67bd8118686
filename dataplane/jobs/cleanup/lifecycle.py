"""Applies lifecycle rules in a pass over the versions and uploads of every bucket that has them.

To avoid acting on stale data, the rules are reloaded for every page, and each delete rechecks its version. Locked
versions are not removed, and versions awaiting replication are not changed at all.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Protocol

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import STORAGE_CLASSES
from dataplane.errors import NoSuchBucket
from dataplane.jobs.scans.passes import PassProgress, PassRunner, PassState
from dataplane.lifecycle.document import UnreadableRulesError, read_configuration
from dataplane.lifecycle.rules import (
    DAY_SECONDS,
    Calendar,
    ExpiryAction,
    LifecycleVersion,
    candidates,
    due_action,
    is_colder,
    is_purge_due,
    prefixes_of_uploads,
    prefixes_of_versions,
    storage_class_due,
    upload_expiry,
)
from dataplane.metadata.listings.inventory import Inventory, InventoryCursor, UploadCursor
from dataplane.metadata.uploads.upload_cleanup import UploadCleanup
from dataplane.metadata.versions.expiry import ExpiryRows, LifecycleChange, LifecycleOutcome, ScannedVersion
from dataplane.metadata.versions.removal_batch import BATCH_SIZE
from dataplane.replication.rules import ReplicationConfig
from dataplane.tasks.registry import PeriodicJob
from dataplane.telemetry import metrics

logger = logging.getLogger("dataplane.jobs.cleanup.lifecycle")

NAME = "lifecycle"
PAGE_SIZE = 1000
"""The number of versions per page. Without bodies, a page takes a few hundred kilobytes."""
POLL_SECONDS = 60.0
PASSES_PER_DAY = 24
"""The number of passes per day.

Only the first pass after midnight scans every bucket, because that is when actions become due. The others handle rules
changed since. If the length of a day is shortened, every pass scans every bucket.
"""

MAX_CLOCK_SKEW = timedelta(minutes=10)
"""The tolerated clock skew between nodes and databases.

Actions become due at midnight on the database clock. The first daily pass is delayed by this amount, since starting too
early would postpone them by a day.
"""

MAX_ROW_ID = 2**63 - 1
"""A value greater than any row ID."""


class LifecycleRuleSource(Protocol):
    """An uncached source of the lifecycle rules of the region's buckets."""

    async def first_from(
        self, bucket_id: int, changed_since: datetime | None = None
    ) -> tuple[BucketRecord, str] | None:
        """Return the first bucket with rules whose ID is at least `bucket_id`, and its stored rules.

        With `changed_since`, only rules changed since that time are considered.
        """
        ...

    async def replication(self, bucket_id: int) -> ReplicationConfig | None:
        """Return the bucket's replication rules."""
        ...


@dataclass(frozen=True, slots=True)
class LifecycleDependencies:
    """The data sources and calendar that the lifecycle job uses."""

    rules: LifecycleRuleSource
    versions: ExpiryRows
    inventory: Inventory
    uploads: UploadCleanup
    calendar: Calendar


class LifecycleJob:
    def __init__(self, deps: LifecycleDependencies, passes: PassRunner) -> None:
        self._deps = deps
        self._passes = passes
        self._every_seconds = deps.calendar.day_seconds / PASSES_PER_DAY

    def periodic_job(self) -> PeriodicJob:
        return PeriodicJob(NAME, self.run, min(POLL_SECONDS, max(1.0, self._every_seconds)))

    async def run(self) -> None:
        """Start a pass if one is due, or resume the current one."""
        await self._passes.run(NAME, self._pass, due=self._is_due)

    def _is_due(self, state: PassState) -> bool:
        if state.began is not None or state.requested is not None or state.last is None:
            return True
        now, seconds = self._passes.now(), self._every_seconds
        return state.last.is_from_the_future(now) or _period(state.last.began, seconds) < _period(now, seconds)

    def _changed_since(self, state: PassState) -> datetime | None:
        """Return the time since which rules must have changed to be included in this pass, or None for all rules."""
        if state.last is None or state.began is None or self._deps.calendar.day_seconds != DAY_SECONDS:
            return None
        is_new_day = _period(state.last.began, DAY_SECONDS) < _period(state.began, DAY_SECONDS)
        if is_new_day or state.last.is_from_the_future(self._passes.now()):
            return None
        return datetime.fromtimestamp(state.last.began, UTC) - MAX_CLOCK_SKEW

    async def _pass(self, progress: PassProgress) -> float | None:
        """Process buckets in ID order. The checkpoint is the bucket ID and the last completed key."""
        changed_since = self._changed_since(progress.state)
        number, _, key = progress.state.place.partition("/")
        bucket_id = int(number or 0)
        while found := await self._deps.rules.first_from(bucket_id, changed_since):
            bucket, text = found
            if bucket.id != bucket_id:
                bucket_id, key = bucket.id, ""
            try:
                if not await LifecycleScan(self._deps, progress, bucket, text).run(key):
                    key = ""
                    continue
            except NoSuchBucket:
                pass  # The bucket was deleted during the scan.
            except UnreadableRulesError as error:
                logger.error("Lifecycle rules cannot be read", extra={"bucket": bucket.name, "reason": str(error)})
            bucket_id, key = bucket_id + 1, ""
            await progress.reached(f"{bucket_id}/")
        return None


def _period(moment: float, seconds: float) -> int:
    return int((moment - MAX_CLOCK_SKEW.total_seconds()) // seconds)


class LifecycleScan:
    """A scan of one bucket with fixed rules and a fixed time. Actions that become due later wait for the next pass."""

    def __init__(self, deps: LifecycleDependencies, progress: PassProgress, bucket: BucketRecord, text: str) -> None:
        self._deps = deps
        self._progress = progress
        self._bucket = bucket
        self._text = text
        configuration = read_configuration(text)
        self._rules = configuration.rules
        self._archives_small_objects = configuration.archives_small_objects
        self._purged: ScannedVersion | None = None
        """The current version of the key being scanned, if all versions of that key are due."""

    async def run(self, key: str = "") -> bool:
        """Apply the rules starting at `key`. Stop and return False if the rules change. Raises `NoSuchBucket`."""
        now = await self._deps.versions.now()
        for prefix in prefixes_of_versions(self._rules):
            if (prefix >= key or key.startswith(prefix)) and not await self._versions(prefix, key, now):
                return False
        for prefix in prefixes_of_uploads(self._rules):
            if not await self._uploads(prefix, now):
                return False
        return True

    async def _versions(self, prefix: str, key: str, now: datetime) -> bool:
        cursor = InventoryCursor(key, MAX_ROW_ID) if key.startswith(prefix) and key else None
        history, wanted = KeyHistory(), candidates(self._rules, prefix, now, self._deps.calendar)
        while page := await self._deps.versions.versions(
            self._bucket.id, prefix=prefix, place=cursor, limit=PAGE_SIZE, wanted=wanted
        ):
            if not await self._rules_unchanged():
                return False
            changes = [change for version in page for change in self._changes(history, version, now)]
            await self._apply(await self._without_unreplicated(changes))
            cursor = InventoryCursor(page[-1].key, page[-1].row_id)
            await self._progress.reached(f"{self._bucket.id}/{page[-1].key}")
        await self._apply(await self._without_unreplicated(list(self._finish_purge())))
        return True

    async def _rules_unchanged(self) -> bool:
        found = await self._deps.rules.first_from(self._bucket.id)
        return found is not None and (found[0].id, found[1]) == (self._bucket.id, self._text)

    def _changes(self, history: KeyHistory, version: ScannedVersion, now: datetime) -> Iterator[LifecycleChange]:
        subject = history.subject(version)
        if subject is None or version.is_current:
            yield from self._finish_purge()
        if subject is None:
            return
        if version.is_current and is_purge_due(self._rules, subject, now, self._deps.calendar):
            if version.is_protected:
                self._count(LifecycleOutcome.LOCKED.value)
            else:
                self._purged = version
        elif self._purged is not None:
            yield LifecycleChange(version, permanent=True, purged_with=self._purged)
        elif change := self._change(subject, version, now):
            yield change

    def _finish_purge(self) -> Iterator[LifecycleChange]:
        """Yield the deletion of a purged key's current version, after those of all its older versions."""
        current, self._purged = self._purged, None
        if current is not None:
            yield LifecycleChange(current, permanent=True, purged_with=current)

    def _change(self, subject: LifecycleVersion, version: ScannedVersion, now: datetime) -> LifecycleChange | None:
        action = due_action(self._rules, subject, now, self._deps.calendar)
        if action is ExpiryAction.EXPIRE or (action is ExpiryAction.REMOVE and not version.is_protected):
            return LifecycleChange(version, permanent=action is ExpiryAction.REMOVE)
        if action is not None:
            self._count(LifecycleOutcome.LOCKED.value)
        storage_class = storage_class_due(
            self._rules, subject, now, self._deps.calendar, archives_small_objects=self._archives_small_objects
        )
        if storage_class is None or not is_colder(storage_class, version.storage_class or STORAGE_CLASSES[0]):
            return None
        return LifecycleChange(version, storage_class=storage_class)

    async def _without_unreplicated(self, changes: Sequence[LifecycleChange]) -> Sequence[LifecycleChange]:
        """Filter out changes to versions whose replication is pending or has failed.

        A change is kept if no replication rule applies to its version any more.
        """
        if not any(change.seen.is_unreplicated for change in changes):
            return changes
        replication = await self._deps.rules.replication(self._bucket.id)
        if replication is None:
            return changes
        allowed = []
        for change in changes:
            version = change.seen
            if version.is_unreplicated and replication.rules_for(
                version.key, version.created, version.tags or {}, marker=version.delete_marker
            ):
                self._count("unreplicated")
            else:
                allowed.append(change)
        return allowed

    async def _apply(self, changes: Sequence[LifecycleChange]) -> None:
        for start in range(0, len(changes), BATCH_SIZE):
            batch = changes[start : start + BATCH_SIZE]
            outcomes = await self._deps.versions.change(self._progress.lease, self._bucket, batch)
            for change, outcome in zip(batch, outcomes, strict=True):
                self._count(_outcome_label(change) if outcome is LifecycleOutcome.DONE else outcome.value)

    async def _uploads(self, prefix: str, now: datetime) -> bool:
        cursor: UploadCursor | None = None
        while page := await self._deps.inventory.uploads(self._bucket.id, prefix=prefix, place=cursor):
            if not await self._rules_unchanged():
                return False
            for upload in page:
                expiry = upload_expiry(self._rules, upload.key, upload.created, self._deps.calendar)
                if expiry is not None and expiry[0] <= now:
                    aborted = await self._deps.uploads.abort(self._progress.lease, upload.row_id)
                    self._count("upload" if aborted else LifecycleOutcome.CHANGED.value)
            cursor = UploadCursor(page[-1].key, page[-1].upload_id)
        return True

    def _count(self, outcome: str) -> None:
        self._progress.count(outcome)
        metrics.LIFECYCLE.labels(outcome).inc()


def _outcome_label(change: LifecycleChange) -> str:
    if change.storage_class:
        return "moved"
    if change.seen.delete_marker:
        return "marker"
    return "object" if change.seen.is_current else "version"


class KeyHistory:
    """A tracker that derives a version's noncurrent age and rank from the newer versions of its key.

    Versions must be grouped by key, newest first.
    """

    def __init__(self) -> None:
        self._newer: ScannedVersion | None = None
        self._newer_noncurrent_count = 0

    def subject(self, version: ScannedVersion) -> LifecycleVersion | None:
        """Return the facts that rules need about a version.

        Return None for a noncurrent version whose successor was not seen, because its noncurrent age is unknown.
        """
        newer, self._newer = self._newer, version
        # A current version can follow a newer one that was deleted between two pages.
        if version.is_current or newer is None or newer.key != version.key:
            newer, self._newer_noncurrent_count = None, 0
            if not version.is_current:
                return None
        subject = LifecycleVersion(
            version.key,
            version.size,
            version.created,
            version.tags or {},
            version.delete_marker,
            version.is_alone,
            None if newer is None else newer.created,
            self._newer_noncurrent_count,
        )
        if not version.is_current and not version.delete_marker:
            self._newer_noncurrent_count += 1
        return subject
