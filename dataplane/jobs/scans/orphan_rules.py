"""Classifies shard files that the database does not expect on their store."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from uuid import UUID

from dataplane.jobs.scans.findings import KnownBlob
from dataplane.shards.store.walk import FileTimes, FoundShard

LIMIT_FILES = 1000
LIMIT_PERCENT = 10

CLOCK_SKEW_SECONDS = 300.0
"""The tolerated difference between a node's clock and the database clock."""

_UUID_TIME_SHIFT = 80


@dataclass(slots=True)
class OrphanCandidates:
    """The files in one batch that are candidates for removal."""

    unknown: list[FoundShard] = field(default_factory=list)
    """The shards of blobs that have no row."""
    released: list[FoundShard] = field(default_factory=list)
    """The shards of unreferenced blobs, found on a store that their row does not list for them."""
    misplaced: list[tuple[FoundShard, KnownBlob]] = field(default_factory=list)
    """The shards of live blobs whose rows assign them to another store."""
    skipped: Counter[str] = field(default_factory=Counter)
    """The number of files that are not candidates, by reason."""


@dataclass(frozen=True, slots=True)
class OrphanRules:
    """The rules for identifying orphan files on one store."""

    grace_seconds: float
    known_since: float
    """The store's registration time, in Unix seconds on the database clock."""
    limit_files: int = LIMIT_FILES
    limit_percent: float = LIMIT_PERCENT
    was_used_before: bool = False
    """Whether the store is known to have been in use before its registration."""

    def too_many(self, orphans: int, files: int) -> bool:
        """Return whether there are more orphans than crashes could explain, which suggests lost database rows."""
        return orphans > self.limit_files and orphans * 100 > files * self.limit_percent

    def classify(
        self,
        unassigned: Iterable[tuple[FoundShard, KnownBlob | None]],
        times: Mapping[str, FileTimes | None],
        now: float,
    ) -> OrphanCandidates:
        """Classify `unassigned`, the shards that have no row or whose row does not assign them to this store.

        `times` has None for names that are not files, and omits files that have disappeared.
        """
        found = OrphanCandidates()
        for shard, row in unassigned:
            if shard.name not in times:
                continue
            file = times[shard.name]
            if file is None or (row is not None and row.refs > 0 and shard.index >= len(row.blob.stores)):
                found.skipped["strange"] += 1
            elif now - file.changed_at < self.grace_seconds:
                found.skipped["young"] += 1
            elif row is None and self.is_foreign(shard.blob_id, file.written_at):
                found.skipped["foreign"] += 1
            elif row is None:
                found.unknown.append(shard)
            elif row.refs == 0:
                found.released.append(shard)
            else:
                found.misplaced.append((shard, row))
        return found

    def is_foreign(self, blob_id: UUID, written_at: float) -> bool:
        """Return whether both a blob and its file predate the store's registration.

        The blob's age alone says nothing, because repairs, rebalancing and restores write old blobs to new stores. That
        age comes from the timestamp in its UUIDv7, and other UUID versions always count as foreign. The file's age is
        ignored on a store that was used before, because copying the store may have reset it.
        """
        if blob_id.version != 7:
            return True
        created_at = (blob_id.int >> _UUID_TIME_SHIFT) / 1000
        is_old_blob = created_at < self.known_since - CLOCK_SKEW_SECONDS
        return is_old_blob and (self.was_used_before or written_at < self.known_since)
