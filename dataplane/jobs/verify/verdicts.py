"""The result types of verification, for shards, objects and whole runs."""

from __future__ import annotations

import enum
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from uuid import UUID

from dataplane.contracts.storage import BlobRecord
from dataplane.shards.maintenance.inspect import ShardState

MAX_LISTED_SHARDS = 60
"""The maximum number of bad shards listed per object, which keeps reports on 10,000-part objects readable."""


class Redundancy(enum.StrEnum):
    FULL = "full"
    """All shards are present and intact."""
    SHORT = "short"
    """Some shards are missing or corrupt, but the data is still readable."""
    UNREACHABLE = "unreachable"
    """The data is on a tier that does not answer or refuses requests, so it could not be checked."""
    LOST = "lost"
    """The data is unreadable or differs from what was stored."""


_BY_SEVERITY = list(Redundancy)


def worst(states: Iterable[Redundancy]) -> Redundancy:
    return max(states, key=_BY_SEVERITY.index, default=Redundancy.FULL)


class VerifyDepth(enum.StrEnum):
    """The thoroughness with which shards are verified."""

    QUICK = "quick"
    """Check each shard's existence, length and header."""
    FRAMES = "frames"
    """Check every frame against its checksum."""
    READ = "read"
    """Check every frame, then decode and decrypt the data and compare it with its hash, ETag and checksums."""


@dataclass(frozen=True, slots=True)
class BadShard:
    blob_id: UUID
    """The ID in the shard's file name."""
    index: int
    store: int
    state: ShardState
    detail: str = ""
    blob: BlobRecord | None = field(default=None, compare=False, repr=False)


@dataclass(frozen=True, slots=True)
class VerifyResult:
    """The verification result for a blob, or for an object or upload that consists of several."""

    state: Redundancy
    shards: tuple[BadShard, ...] = ()
    shards_left_out: int = 0
    detail: str = ""
    """A description of any problem that is not specific to one shard."""

    @property
    def is_readable(self) -> bool:
        return self.state in (Redundancy.FULL, Redundancy.SHORT)

    @property
    def is_certain_loss(self) -> bool:
        """Whether the data is lost, and no store that may still return is part of the cause."""
        return self.state is Redundancy.LOST and all(bad.state is not ShardState.UNREACHABLE for bad in self.shards)


HEALTHY = VerifyResult(Redundancy.FULL)


class VerifyResultBuilder:
    """An accumulator that combines the verdicts of an object's blobs, listing a limited number of bad shards."""

    def __init__(self) -> None:
        self._state = Redundancy.FULL
        self._shards: list[BadShard] = []
        self._omitted = 0
        self._detail = ""

    def add(self, verdict: VerifyResult, *, where: str = "") -> None:
        """Add a verdict. `where` names the part that it applies to."""
        is_worse = worst((self._state, verdict.state)) is not self._state
        self._state = worst((self._state, verdict.state))
        room = max(0, MAX_LISTED_SHARDS - len(self._shards))
        self._shards += verdict.shards[:room]
        self._omitted += verdict.shards_left_out + max(0, len(verdict.shards) - room)
        if verdict.detail and (is_worse or not self._detail):
            self._detail = f"{where}: {verdict.detail}" if where else verdict.detail

    def lost(self, detail: str) -> None:
        self.add(VerifyResult(Redundancy.LOST, detail=detail))

    @property
    def verdict(self) -> VerifyResult:
        return VerifyResult(self._state, tuple(self._shards), self._omitted, self._detail)


@dataclass(frozen=True, slots=True)
class VerifyFinding:
    """An object or unfinished upload that is degraded, unreachable or lost."""

    bucket: str
    key: str
    version_id: str
    """The version ID, which is empty for the null version."""
    upload_id: str
    """The upload ID, which is empty for an object."""
    size: int
    verdict: VerifyResult
    row_id: int | None = None
    """The ID of the version's row, or None for an upload."""


@dataclass(slots=True)
class VerifyTotals:
    """The running totals of a verification. Delete markers have no data and are not counted."""

    objects: int = 0
    """The number of object versions, including noncurrent ones."""
    uploads: int = 0
    """The number of unfinished uploads. Like objects, each also counts under its state."""
    bytes: int = 0
    """The logical size of the objects and parts."""
    full: int = 0
    short: int = 0
    unreachable: int = 0
    lost: int = 0
    changed: int = 0
    """The number of objects deleted or replaced during the check. They are excluded from the other object counts."""
    inline: int = 0
    """The number of objects stored inline in their rows, without shards."""
    shards: Counter[ShardState] = field(default_factory=Counter)
    bytes_read: int = 0
    profiles: Counter[str] = field(default_factory=Counter)
    """The number of blobs by erasure profile. A 1+0 blob has no redundancy even when it is intact."""

    def count(self, state: Redundancy) -> None:
        match state:
            case Redundancy.FULL:
                self.full += 1
            case Redundancy.SHORT:
                self.short += 1
            case Redundancy.UNREACHABLE:
                self.unreachable += 1
            case Redundancy.LOST:
                self.lost += 1

    @property
    def all_full(self) -> bool:
        return not (self.short or self.unreachable or self.lost)
