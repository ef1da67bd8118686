"""The catalog, in which a regional database lists its metadata snapshots, and the rules for when the next is due.

The catalog is stored in the cursor field of the lease that lets one node at a time write snapshots. Only snapshots that
it lists are ever deleted, so a new or older database leaves the snapshots of a lost one alone. All times are Unix
seconds by the regional database's clock.
"""

from __future__ import annotations

import secrets
from dataclasses import asdict, dataclass, field
from math import inf
from typing import Any, Final

from anvil_durability.snapshots.layout import SnapshotLayout
from dataplane.shards.snapshot_ids import snapshot_seconds

LEASE_NAME: Final = "metadata-snapshot"
KEPT_SNAPSHOTS: Final = 2
NO_SNAPSHOTS: Final = (inf, -inf)
_CHECK_SECONDS: Final = 60.0
_CLOCK_TOLERANCE_SECONDS: Final = 5.0


@dataclass(frozen=True, slots=True)
class SnapshotSchedule:
    interval_seconds: float
    time_percent: float
    scrub_interval_seconds: float

    @property
    def check_seconds(self) -> float:
        """The interval of checks for missing shards, and the minimum pause after a failed attempt."""
        return min(self.interval_seconds, _CHECK_SECONDS)

    def pause_after(self, work_seconds: float) -> float:
        """Return the pause in seconds after `work_seconds` that limits snapshot work to `time_percent` of the time."""
        return work_seconds * (100 / self.time_percent - 1)


@dataclass(slots=True)
class SnapshotCatalog:
    lineage: str = field(default_factory=lambda: secrets.token_hex(4))
    """A random ID that distinguishes this database's snapshots from those of another that used the same stores."""
    kept: list[SnapshotLayout] = field(default_factory=list)
    """The complete snapshots, oldest first."""
    discarded: list[SnapshotLayout] = field(default_factory=list)
    """Snapshots whose files are to be deleted. One that is being written is listed here until it is complete."""
    key_ids: dict[str, list[str]] = field(default_factory=dict)
    """The IDs of the server keys that each complete snapshot needs, by its prefix."""
    fingerprint: str = ""
    """The state of the databases just before the newest snapshot."""
    offered: list[int] = field(default_factory=list)
    """The stores that were writable when the newest snapshot was made."""
    started_at: float | None = None
    """When the newest snapshot was started."""
    pending_since: float | None = None
    """The time of the oldest change that no intact snapshot holds."""
    damaged: bool = False
    """Whether the newest snapshot lacks shards or does not cover the present stores."""
    not_before: float = 0.0
    checked_at: float = 0.0
    scrubbed_at: float = 0.0
    saved_at: float = 0.0
    ahead_until: float = 0.0
    """The latest time that the clock may have shown before it was set back."""
    is_misdated: bool = False
    """Whether the clock has been set back since the newest snapshot, so that the snapshots' names mislead."""

    @classmethod
    def from_cursor(cls, cursor: Any) -> SnapshotCatalog:
        if cursor is None:
            return cls()
        known = {name: cursor[name] for name in cls.__slots__ if name in cursor}
        for name in ("kept", "discarded"):
            known[name] = [SnapshotLayout.from_json(fields) for fields in known.get(name, ())]
        return cls(**known)

    def as_cursor(self) -> dict[str, Any]:
        return asdict(self)

    def correct_clock(self, now: float) -> None:
        """If the clock has been set back, stop waiting for future times and ask for a correctly dated snapshot."""
        latest = max(self.saved_at, self.checked_at, self.scrubbed_at, self.started_at or 0, self.pending_since or 0)
        if latest <= now + _CLOCK_TOLERANCE_SECONDS:
            return
        self.ahead_until = max(self.ahead_until, latest + 2 * _CHECK_SECONDS)
        self.saved_at = self.checked_at = self.scrubbed_at = self.pending_since = self.not_before = now
        self.started_at, self.damaged, self.is_misdated = None, True, True

    def period(self, *, is_writing: bool) -> tuple[float, float]:
        """Return two Unix times that enclose the instants of all snapshots that are kept or being written."""
        if not self.kept:
            return (-inf, inf) if is_writing else NO_SNAPSHOTS
        if self.is_misdated:
            return -inf, inf
        # A snapshot counts as scrubbed when it is complete. A recovered catalog does not have that time.
        has_end = not is_writing and self.scrubbed_at >= snapshot_seconds(self.kept[-1].prefix)
        return float(snapshot_seconds(self.kept[0].prefix)), max(self.scrubbed_at, self.ahead_until) if has_end else inf

    def is_snapshot_due(self, now: float, schedule: SnapshotSchedule) -> bool:
        if self.pending_since is None or now < self.not_before:
            return False
        since = self.pending_since if self.started_at is None else self.started_at
        return self.damaged or now >= since + schedule.interval_seconds

    def is_check_due(self, now: float, schedule: SnapshotSchedule) -> bool:
        return bool(self.kept or self.discarded) and now >= self.checked_at + schedule.check_seconds

    def is_scrub_due(self, now: float, schedule: SnapshotSchedule) -> bool:
        return now >= self.scrubbed_at + schedule.scrub_interval_seconds

    def record_key_ids(self, key_ids: list[str]) -> None:
        """Record the server keys of the newest snapshot, and forget those of discarded snapshots."""
        known = {**self.key_ids, self.kept[-1].prefix: key_ids}
        self.key_ids = {each.prefix: known[each.prefix] for each in self.kept if each.prefix in known}

    def note_change(self, since: float) -> None:
        if self.pending_since is None:
            self.pending_since = since

    def add(self, snapshot: SnapshotLayout) -> None:
        """Record a complete snapshot, and discard those that it makes unnecessary.

        That includes snapshots with a later date, because a recovery would prefer them although they are older.
        """
        kept = [*(each for each in self.kept if each.prefix < snapshot.prefix), snapshot]
        others = [each for each in (*self.discarded, *self.kept) if each not in kept and each.prefix != snapshot.prefix]
        self.kept, self.discarded = kept[-KEPT_SNAPSHOTS:], others + kept[:-KEPT_SNAPSHOTS]
        self.pending_since, self.damaged, self.is_misdated = None, False, False
