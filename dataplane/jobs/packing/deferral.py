"""Leaves the bodies of quiet buckets in their rows, because a pack of a few would take more files than it has objects.

Deferred bodies are not part of the backlog, and the packer reads them only when it packs their bucket.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import accumulate
from math import inf

from dataplane.contracts.packs import MAX_DEFERRED_BYTES, MIN_PACK_BYTES
from dataplane.metadata.packs.staging import StagedGroup, StagingRows
from dataplane.metadata.records.rows import STANDARD
from dataplane.runtime.clock import SYSTEM_CLOCK, Clock

REVIEW_SECONDS = 30.0
"""The shortest interval between reviews, each of which reads all deferred rows."""
IDLE_REVIEW_SECONDS = 3600.0
REVIEW_ROWS = 10_000
"""The most bodies that one statement defers. A client that writes one of them waits until it ends."""
CAPACITY_SHARE = 0.001
"""The share of the stores that deferred bodies may take. Three snapshots with parity then fit into the headroom."""


def can_defer(group: StagedGroup) -> bool:
    """Return whether a group may stay unpacked. Bodies of other classes need a pack to reach their drives or tier."""
    return group.is_inline and group.storage_class == STANDARD and group.size < MIN_PACK_BYTES and not group.must_pack


class Deferral:
    def __init__(self, staging: StagingRows, capacity_bytes: Callable[[], int], clock: Clock = SYSTEM_CLOCK) -> None:
        """Create the deferral. `capacity_bytes` returns the size of the region's stores, or 0 if it is unknown."""
        self._staging = staging
        self._capacity_bytes = capacity_bytes
        self._clock = clock
        self._reviewed_at = -inf

    async def review(self, groups: Sequence[StagedGroup], *, is_enabled: bool) -> bool:
        """Defer these groups or mark them for packing, if a review is due. Return whether anything changed."""
        now = self._clock.monotonic()
        if now - self._reviewed_at < (REVIEW_SECONDS if groups else IDLE_REVIEW_SECONDS):
            return False
        totals = accumulate(group.count for group in groups)
        bucket_ids = [group.bucket_id for group, total in zip(groups, totals, strict=True) if total <= REVIEW_ROWS]
        limit_bytes = int(min(MAX_DEFERRED_BYTES, CAPACITY_SHARE * (self._capacity_bytes() or inf)))
        has_changed = await self._staging.defer(bucket_ids, limit_bytes if is_enabled else 0)
        if len(bucket_ids) == len(groups):
            self._reviewed_at = now
        return has_changed
