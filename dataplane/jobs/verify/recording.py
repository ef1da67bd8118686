"""Passes the findings of a verification on to the cluster, so that its status shows them.

Damaged shards of readable objects are queued for repair, like those that a read finds. Lost versions are listed in
`dataplane.metadata.redundancy.lost_versions`.
"""

from __future__ import annotations

import time
from dataclasses import dataclass, field

from dataplane.jobs.scans.findings import REPAIR_REASONS, DamageReporter
from dataplane.jobs.verify.verdicts import Redundancy, VerifyDepth, VerifyFinding, VerifyResult
from dataplane.metadata.redundancy.lost_versions import MAX_LISTED, LostVersion, LostVersionRows, LostVersions

MAX_REPORTED_SHARDS = 10_000
"""The limit for one verification, which must not flood the repair queue. The scans find the others."""


@dataclass(slots=True)
class _BucketFindings:
    bucket_id: int
    prefix: str
    earlier: LostVersions
    """The entries from before the bucket's verification began. Only these can be disproved by it."""
    lost: set[int] = field(default_factory=set)
    has_more: bool = False
    unchecked: set[int] = field(default_factory=set)
    """The earlier entries whose data was out of reach."""
    has_unchecked: bool = False


class FindingRecorder:
    """Records the findings for one bucket after another, each between `begin` and `end`."""

    def __init__(self, rows: LostVersionRows, repairs: DamageReporter, depth: VerifyDepth) -> None:
        self._rows = rows
        self._repairs = repairs
        self._depth = depth
        self._reported_shards = 0
        self._found = _BucketFindings(0, "", LostVersions())

    async def begin(self, bucket_id: int, prefix: str) -> None:
        self._found = _BucketFindings(bucket_id, prefix, await self._rows.read())

    def add(self, finding: VerifyFinding) -> None:
        found, verdict, row_id = self._found, finding.verdict, finding.row_id
        if row_id is None or verdict.state is Redundancy.SHORT:
            self._report_shards(verdict)
        elif not verdict.is_certain_loss:
            found.has_unchecked = True
            found.unchecked |= {row_id} & found.earlier.listed.keys()
        elif len(found.lost) < MAX_LISTED or row_id in found.earlier.listed:
            found.lost.add(row_id)
        else:
            found.has_more = True

    async def end(self, *, is_complete: bool) -> None:
        """Store the bucket's lost versions. A complete verification also removes the entries that it disproves."""
        found, now = self._found, time.time()
        earlier = {row_id: each for row_id, each in found.earlier.listed.items() if each.bucket_id == found.bucket_id}
        unlisted_depth = found.earlier.unlisted.get(found.bucket_id)
        if not (found.lost or earlier or unlisted_depth):
            return
        states = await self._rows.describe(found.lost | earlier.keys())

        def is_disproved(row_id: int) -> bool:
            if row_id not in states:
                return True
            was_checked = states[row_id].key.startswith(found.prefix) and row_id not in found.unchecked
            return is_complete and was_checked and row_id not in found.lost and self._covers(earlier[row_id].depth)

        def apply(lost: LostVersions) -> None:
            for row_id in filter(is_disproved, earlier):
                lost.listed.pop(row_id, None)
            is_all_checked = is_complete and not found.prefix and not found.has_unchecked
            if unlisted_depth and is_all_checked and self._covers(unlisted_depth):
                lost.unlisted.pop(found.bucket_id, None)
            has_more = found.has_more
            for row_id in sorted(found.lost & states.keys()):
                known = lost.listed.get(row_id)
                if known is None and len(lost.listed) >= MAX_LISTED:
                    has_more = True
                    continue
                depth = self._deeper(known.depth if known else None)
                found_at = known.found_at if known else now
                lost.listed[row_id] = LostVersion(found.bucket_id, depth, states[row_id].fingerprint, found_at, now)
            if has_more:
                lost.unlisted[found.bucket_id] = self._deeper(lost.unlisted.get(found.bucket_id))

        await self._rows.change(apply)

    def _report_shards(self, verdict: VerifyResult) -> None:
        for bad in verdict.shards:
            if bad.blob and bad.state in REPAIR_REASONS and self._reported_shards < MAX_REPORTED_SHARDS:
                self._reported_shards += 1
                self._repairs.report(bad.blob.id, bad.index, REPAIR_REASONS[bad.state], parity=bad.blob.profile.m)

    def _covers(self, depth: str) -> bool:
        depths = list(VerifyDepth)
        return depths.index(self._depth) >= depths.index(VerifyDepth(depth))

    def _deeper(self, depth: str | None) -> str:
        return self._depth.value if depth is None or self._covers(depth) else depth
