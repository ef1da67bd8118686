"""Protects downloads whose version is deleted or replaced while they are still running.

The shards of such a version remain for a grace period. Long reads restart that period repeatedly, so that a download
finishes with the data it started with, regardless of the object's size and the client's speed.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection
from uuid import UUID

from dataplane.contracts.objects import ObjectVersion

CHECKS_PER_GRACE_PERIOD = 4
"""The number of checks per grace period. A read is protected from its second check, within half the period."""


class LongReadTracker:
    """Tracks the reads in progress in one process."""

    def __init__(self, postpone_removal: Callable[[Collection[UUID]], Awaitable[None]]) -> None:
        self._postpone_removal = postpone_removal
        self._reads: dict[object, ObjectVersion] = {}
        self._seen: set[object] = set()

    def __len__(self) -> int:
        return len(self._reads)

    def begin(self, version: ObjectVersion) -> object:
        """Register a read and return a handle to pass to `end`."""
        read = object()
        self._reads[read] = version
        return read

    def end(self, read: object) -> None:
        del self._reads[read]

    async def keep(self) -> None:
        """Postpone deleting the shards of long-running reads.

        Call this `CHECKS_PER_GRACE_PERIOD` times per grace period.
        """
        long = [version for read, version in self._reads.items() if read in self._seen]
        self._seen = set(self._reads)
        blobs = [part.blob for version in long for part in version.parts]
        blobs += [version.blob for version in long if version.blob is not None]
        blobs += [version.packed.pack for version in long if version.packed is not None]
        if blobs:
            await self._postpone_removal({blob.shards_id for blob in blobs})
