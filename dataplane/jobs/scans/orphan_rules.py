"""Classifies shard files that the database does not expect on their store."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from uuid import UUID

from dataplane.jobs.scans.findings import KnownBlob
from dataplane.shards.store.walk import FoundShard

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

    def too_many(self, orphans: int, files: int) -> bool:
        """Return whether there are more orphans than crashes could explain, which suggests lost database rows."""
        return orphans > self.limit_files and orphans * 100 > files * self.limit_percent

    def classify(
        self,
        unassigned: Iterable[tuple[FoundShard, KnownBlob | None]],
        changed_at: Mapping[str, float | None],
        now: float,
    ) -> OrphanCandidates:
        """Classify `unassigned`, the shards that have no row or whose row does not assign them to this store.

        `changed_at` maps names to their last change times. It has None for entries that are not files, and omits files
        that have disappeared.
        """
        found = OrphanCandidates()
        for shard, row in unassigned:
            if shard.name not in changed_at:
                continue
            changed = changed_at[shard.name]
            if changed is None or (row is not None and row.refs > 0 and shard.index >= len(row.blob.stores)):
                found.skipped["strange"] += 1
            elif now - changed < self.grace_seconds:
                found.skipped["young"] += 1
            elif row is None and self.is_foreign(shard.blob_id):
                found.skipped["foreign"] += 1
            elif row is None:
                found.unknown.append(shard)
            elif row.refs == 0:
                found.released.append(shard)
            else:
                found.misplaced.append((shard, row))
        return found

    def is_foreign(self, blob_id: UUID) -> bool:
        """Return whether a blob predates the store's registration, judging by the millisecond timestamp in its UUIDv7.

        Other UUID versions always count as foreign.
        """
        if blob_id.version != 7:
            return True
        return (blob_id.int >> _UUID_TIME_SHIFT) / 1000 < self.known_since - CLOCK_SKEW_SECONDS
