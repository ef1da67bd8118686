"""Applies lifecycle rules to the versions and uploads of one bucket.

To avoid acting on stale data, the rules are reloaded for every page, and each delete rechecks its version. Locked
versions are not removed, and versions awaiting replication are not changed at all.
"""

from __future__ import annotations

import logging
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Protocol

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import STORAGE_CLASSES
from dataplane.lifecycle.document import UnreadableRulesError, read_configuration
from dataplane.lifecycle.rules import (
    Calendar,
    ExpiryAction,
    LifecycleConfig,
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
from dataplane.metadata.buckets.lifecycle_queue import LifecycleQueue
from dataplane.metadata.listings.inventory import Inventory, InventoryCursor, UploadCursor
from dataplane.metadata.uploads.upload_cleanup import UploadCleanup
from dataplane.metadata.versions.expiry import ExpiryRows, LifecycleChange, LifecycleOutcome, ScannedVersion
from dataplane.metadata.versions.removal import BATCH_SIZE
from dataplane.replication.rules import ReplicationConfig
from dataplane.telemetry import metrics

logger = logging.getLogger("dataplane.jobs.cleanup.lifecycle")

PAGE_SIZE = 1000
"""The number of versions per page. Without bodies, a page takes a few hundred kilobytes."""
TURN_SECONDS = 2.0
RULES_LIFETIME = timedelta(seconds=30)
"""The time after reading the rules in which the database accepts changes that follow from them."""


class LifecycleRuleSource(Protocol):
    """An uncached source of the lifecycle rules of the region's buckets."""

    async def page(self, from_id: int, changed_since: datetime | None, limit: int) -> list[tuple[int, str, str]]:
        """Return the ID, name and stored rules of the first buckets with rules whose ID is at least `from_id`.

        With `changed_since`, only rules changed since that time are considered.
        """
        ...

    async def of_bucket(self, bucket_id: int) -> tuple[BucketRecord, str] | None:
        """Return a bucket and its stored rules, or None if it has none or is deleted."""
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
    queue: LifecycleQueue
    calendar: Calendar


@dataclass(frozen=True, slots=True)
class ScanPosition:
    """The rest of a scan. Tasks store these fields by name."""

    key: str = ""
    """The first key that is not finished."""
    stop: str | None = None
    """The key before which the scan ends. Only a scan without one continues with the uploads."""
    upload_id: str | None = None
    """The last finished upload of `key`, or None while the scan is at the versions."""

    def includes(self, prefix: str) -> bool:
        return (prefix >= self.key or self.key.startswith(prefix)) and (self.stop is None or prefix < self.stop)


def readable_rules(bucket_name: str, text: str) -> LifecycleConfig | None:
    """Parse a bucket's rules, or log why that is impossible and return None."""
    try:
        return read_configuration(text)
    except UnreadableRulesError as error:
        logger.error("Lifecycle rules cannot be read", extra={"bucket": bucket_name, "reason": str(error)})
        return None


class LifecycleScan:
    """One turn of a bucket's scan, with fixed rules and a fixed time."""

    def __init__(self, deps: LifecycleDependencies, bucket: BucketRecord, text: str) -> None:
        self.counts: Counter[str] = Counter()
        self._deps = deps
        self._ends_at = time.monotonic() + TURN_SECONDS
        self._bucket = bucket
        self._text = text
        configuration = read_configuration(text)
        self._rules = configuration.rules
        self._archives_small_objects = configuration.archives_small_objects
        self._purged: ScannedVersion | None = None
        """The current version of the key being scanned, if all versions of that key are due."""

    async def run(self, position: ScanPosition) -> ScanPosition | None:
        """Apply the rules until the turn ends or they change. Return where to continue, or None at the end.

        Raises `NoSuchBucket` or `DeadlinePassedError`.
        """
        now = await self._deps.versions.now()
        if position.upload_id is None:
            for prefix in filter(position.includes, prefixes_of_versions(self._rules)):
                if rest := await self._versions(prefix, position, now):
                    return rest
            if position.stop is not None:
                return None
            position = ScanPosition(upload_id="")
        for prefix in filter(position.includes, prefixes_of_uploads(self._rules)):
            if rest := await self._uploads(prefix, position, now):
                return rest
        return None

    async def _versions(self, prefix: str, position: ScanPosition, now: datetime) -> ScanPosition | None:
        cursor = InventoryCursor(position.key) if position.key > prefix else None
        history, wanted = KeyHistory(), candidates(self._rules, prefix, now, self._deps.calendar)
        deadline, rest = now, None
        while rest is None and (
            page := await self._deps.versions.versions(
                self._bucket.id, prefix=prefix, place=cursor, limit=PAGE_SIZE, wanted=wanted, stop=position.stop
            )
        ):
            deadline = await self._new_deadline()
            if not await self._rules_unchanged():
                return position
            last = page[-1]
            # A turn ends before a key, because the age and rank of a version follow from the newer ones.
            if self._is_over() and last.key != (cursor.key if cursor else page[0].key):
                page, rest = [each for each in page if each.key != last.key], replace(position, key=last.key)
            await self._apply([change for version in page for change in self._changes(history, version, now)], deadline)
            cursor = InventoryCursor(last.key, last.row_id, last.created, last.version_id)
        await self._apply(list(self._finish_purge()), deadline)
        return rest

    def _is_over(self) -> bool:
        return time.monotonic() >= self._ends_at

    async def _new_deadline(self) -> datetime:
        return await self._deps.versions.now() + RULES_LIFETIME

    async def _rules_unchanged(self) -> bool:
        found = await self._deps.rules.of_bucket(self._bucket.id)
        return found is not None and found[1] == self._text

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
                version.key, version.written, version.tags or {}, marker=version.delete_marker
            ):
                self._count("unreplicated")
            else:
                allowed.append(change)
        return allowed

    async def _apply(self, changes: Sequence[LifecycleChange], deadline: datetime) -> None:
        changes = await self._without_unreplicated(changes)
        for start in range(0, len(changes), BATCH_SIZE):
            batch = changes[start : start + BATCH_SIZE]
            async for results in self._deps.versions.change(deadline, self._bucket, batch):
                for label, number in Counter(_outcome_label(*result) for result in results).items():
                    self._count(label, number)

    async def _uploads(self, prefix: str, position: ScanPosition, now: datetime) -> ScanPosition | None:
        cursor = UploadCursor(position.key, position.upload_id or "") if position.key >= prefix else None
        while page := await self._deps.inventory.uploads(self._bucket.id, prefix=prefix, place=cursor):
            deadline = await self._new_deadline()
            if not await self._rules_unchanged():
                return position
            for upload in page:
                expiry = upload_expiry(self._rules, upload.key, upload.created, self._deps.calendar)
                if expiry is not None and expiry[0] <= now:
                    aborted = await self._deps.uploads.abort(deadline, upload.row_id)
                    self._count("upload" if aborted else LifecycleOutcome.CHANGED.value)
            cursor = UploadCursor(page[-1].key, page[-1].upload_id)
            if self._is_over():
                return ScanPosition(cursor.key, upload_id=cursor.upload_id)
        return None

    def _count(self, outcome: str, number: int = 1) -> None:
        self.counts[outcome] += number
        metrics.LIFECYCLE.labels(outcome).inc(number)


def _outcome_label(change: LifecycleChange, outcome: LifecycleOutcome) -> str:
    if outcome is not LifecycleOutcome.DONE:
        return str(outcome.value)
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
            None if newer is None else max(newer.created, version.created),  # The clock may have been set back.
            self._newer_noncurrent_count,
        )
        if not version.is_current and not version.delete_marker:
            self._newer_noncurrent_count += 1
        return subject
