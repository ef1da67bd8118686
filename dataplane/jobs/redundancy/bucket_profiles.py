"""Applies changes to a bucket's erasure coding profile to its existing objects.

New blobs use their bucket's profile. When an operator changes it, existing blobs are marked, and the next rebalance
pass re-encodes them. That pass's state records which profile has been applied to each bucket.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import Protocol

from dataplane.contracts.storage import ErasureProfile
from dataplane.erasure.profile import parse_profile
from dataplane.tasks.lease_state import HeldLease

_BUCKET = "bucket/"


class ProfileMarker(Protocol):
    """The storage of blobs' wanted profiles, implemented by `dataplane.metadata.redundancy.profile_marks`."""

    async def mark(self, lease: HeldLease, bucket_id: int, profile: ErasureProfile | None) -> None:
        """Set the wanted profile on the blobs of all versions in a bucket. Raises `LeaseLostError`."""
        ...


class BucketProfileTracker:
    """Marks a bucket's blobs for re-encoding when its erasure coding profile changes. Each process has one instance.

    `read` returns the profiles of the region's buckets that set their own, by bucket ID.
    """

    def __init__(self, read: Callable[[], Awaitable[Mapping[int, str]]], marks: ProfileMarker) -> None:
        self._read = read
        self._marks = marks

    async def now(self) -> dict[str, str]:
        """Return the current bucket profiles in the format stored in the pass state."""
        return {f"{_BUCKET}{bucket_id}": profile for bucket_id, profile in (await self._read()).items()}

    async def carry(self, lease: HeldLease, before: Mapping[str, str], now: Mapping[str, str]) -> None:
        """Mark the blobs of each bucket whose profile differs between `before` and `now`. Raises `LeaseLostError`."""
        for name in sorted(before.keys() | now.keys()):
            if name.startswith(_BUCKET) and before.get(name) != now.get(name):
                profile = parse_profile(now[name]) if name in now else None
                await self._marks.mark(lease, int(name.removeprefix(_BUCKET)), profile)
