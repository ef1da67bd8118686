"""Reports the last known state of redundancy and repair in this region.

The data comes from the lease rows of the scan passes, the task queue and the store rows. Unlike `anvil verify`, this
module does not inspect shard files.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime

from django.db.models import Count, Min, Q

from control.models import Store
from control.services.repair import repair, repair_pause, repair_rate, stuck_removals
from control.services.repair.protection import Protection, protection
from control.services.repair.redundancy import Redundancy, redundancy
from control.services.repair.repair_pause import RepairPauseInfo
from control.services.topology import shard_counts
from control.services.topology.failure_tolerance import current_policy
from control.services.topology.lost_stores import LostStore, find_lost
from control.services.topology.shard_counts import ShardCount
from control.services.topology.store_labels import store_label
from dataplane.contracts.storage import RepairReason, StoreState
from dataplane.jobs.scans.pass_names import LOSSES, REBALANCE, orphans_name, scrub_name
from dataplane.jobs.scans.passes import PassState
from dataplane.jobs.store_metrics import FULL_BYTES
from dataplane.metadata.models import TaskRow
from dataplane.metadata.models.fields import ClockTimestamp
from dataplane.metadata.redundancy import shard_counts as counting
from dataplane.metadata.redundancy.shard_counts import ShardTotal
from dataplane.metadata.tasks.kinds import TaskKind

FAILING_SHOWN = 20
SUMMARY_LIMIT = 1_000


@dataclass(frozen=True, slots=True)
class ScanStatus:
    """The status of a background scan over the stores."""

    name: str
    state: str
    """The state: `never`, `running`, `waiting` (started, but its store or node is unavailable) or `done`."""
    requested: bool = False
    began: datetime | None = None
    """The start time of the current run."""
    ended: datetime | None = None
    """The end time of the last complete run."""
    share: float | None = None
    """The completed fraction of the current run, estimated from the totals of the previous one."""
    left_seconds: float | None = None
    counts: Mapping[str, int] = field(default_factory=dict)
    """The counters of the current run, or of the last run if none is in progress."""

    def count(self, *names: str) -> int:
        return sum(self.counts.get(name, 0) for name in names)


@dataclass(frozen=True, slots=True)
class StoreStatus:
    number: int
    node: str
    state: str
    """The state: `active`, `leaving`, `removed`, or `away` if the store is lost and its shards cannot be read."""
    read_only: bool
    last_seen: datetime | None
    capacity_bytes: int
    free_bytes: int | None
    found_missing: int
    """The number of shards that the latest scans found missing.

    These and the corrupt ones have since been repaired unless repairs are queued.
    """
    found_corrupt: int
    scrub: ScanStatus
    orphans: ScanStatus
    path: str = ""
    lost: LostStore | None = None
    label: str = ""
    """The condition for display. See `store_label`."""
    missing: int = 0
    """The number of missing shards that still await repair."""
    corrupt: int = 0
    stuck: str = ""
    """The reason why a store that is being removed cannot be emptied."""

    @property
    def is_full(self) -> bool:
        """Whether the store should accept new shards but has no space for them."""
        writable = self.state == StoreState.ACTIVE and not self.read_only and self.lost is None
        return writable and self.free_bytes is not None and self.free_bytes < FULL_BYTES

    @property
    def orphans_held(self) -> int:
        """The number of orphan files that are retained until an operator approves their removal."""
        return self.orphans.count("held", "foreign")


@dataclass(frozen=True, slots=True)
class QueueCounts:
    """The task counts for one kind and priority."""

    kind: str
    priority: int
    """The task priority. For repairs, it is the last known number of further shards that the blob can lose."""
    pending: int
    running: int
    failing: int
    """The number of pending tasks that have failed and await a retry."""
    dead: int
    oldest_seconds: float | None
    """The time for which the oldest pending task has been due."""


@dataclass(frozen=True, slots=True)
class FailingTask:
    id: int
    kind: str
    key: str | None
    attempts: int
    dead: bool
    due: datetime
    error: str


@dataclass(frozen=True, slots=True)
class HealthIssue:
    """A problem that requires action by an operator."""

    text: str
    advice: str
    away: int | None = None
    """The number of the lost store, if the problem concerns one."""


@dataclass(frozen=True, slots=True)
class RepairStatus:
    stores: Sequence[StoreStatus]
    losses: ScanStatus
    rebalance: ScanStatus
    """The pass that moves shards to added stores and re-encodes objects."""
    queue: Sequence[QueueCounts]
    failing: Sequence[FailingTask]
    """A sample of the tasks whose last attempt failed, dead tasks first."""
    repairs_per_second: float | None = None
    """The recent repair rate, or None if unknown."""
    pause: RepairPauseInfo | None = None
    count: ShardCount | None = None
    redundancy: Redundancy = field(default_factory=Redundancy)
    waiting: Mapping[RepairReason, ShardTotal] = field(default_factory=dict)
    """The shards queued for repair, by reported reason, excluding those on lost stores."""

    @property
    def left_seconds(self) -> float | None:
        """The estimated time to finish all queued repairs at the recent rate, or None if it is unknown."""
        if not self.repairs_waiting:
            return 0.0
        if self.unreadable or not self.repairs_per_second:
            return None
        return self.repairs_waiting / self.repairs_per_second

    @property
    def repairs_waiting(self) -> int:
        """The number of blobs known to need repair."""
        return sum(line.pending + line.running + line.dead for line in self.queue if line.kind == TaskKind.REPAIR_BLOB)

    @property
    def unreadable(self) -> int:
        """The number of blobs that have too few reachable shards to be read."""
        return self.redundancy.short.unreadable

    @property
    def without_spare(self) -> int:
        """The number of readable blobs that one more lost shard would make unreadable."""
        return self.redundancy.without_spare

    @property
    def away(self) -> Sequence[StoreStatus]:
        return [store for store in self.stores if store.state == "away"]

    @property
    def lost(self) -> Sequence[LostStore]:
        """The stores that are unreachable or whose drive has become read-only."""
        return [store.lost for store in self.stores if store.lost is not None]

    @property
    def full(self) -> Sequence[StoreStatus]:
        return [store for store in self.stores if store.is_full]

    @property
    def unreachable(self) -> int:
        """The number of shards that are on lost stores, or were reported as unreachable."""
        return (self.waiting.get(RepairReason.UNREACHABLE, ShardTotal()) + self.on_lost).shards

    @property
    def on_lost(self) -> ShardTotal:
        return ShardTotal() if self.count is None else self.count.on([store.number for store in self.away])

    @property
    def known_short(self) -> bool:
        return bool(self.repairs_waiting or self.away or self.redundancy.short.degraded)

    @property
    def unreadable_issue(self) -> HealthIssue:
        return HealthIssue(
            f"{format_blob_count(self.unreadable)} cannot be read: too few shards are left or reachable.",
            "Bring back any unreachable drives, or restore the objects from a backup with `anvil backup restore "
            "--bucket NAME --repair`; nothing is deleted meanwhile. `anvil verify` names the objects.",
        )

    @property
    def concerns(self) -> list[HealthIssue]:
        """The problems that require action by an operator."""
        found = []
        if self.pause is not None:
            found.append(HealthIssue(f"{self.pause}.", "To resume: anvil repair resume."))
        if self.unreadable:
            found.append(self.unreadable_issue)
        found += [HealthIssue(store.text, store.advice, store.number) for store in self.lost]
        found += [
            HealthIssue(
                f"Drive {store.number} is full.",
                "Add a drive, or delete objects. Writes fail with 507 if the others cannot give them full parity.",
            )
            for store in self.full
        ]
        found += [HealthIssue(store.stuck, stuck_removals.ADVICE) for store in self.stores if store.stuck]
        for store in self.stores:
            found += _orphan_issues(store)
        dead = sum(line.dead for line in self.queue)
        if dead:
            found.append(
                HealthIssue(
                    f"{dead} {'task' if dead == 1 else 'tasks'} failed permanently.",
                    "Check their last error, fix the cause, and retry them (anvil admin tasks requeue).",
                )
            )
        return found


def format_blob_count(blobs: int) -> str:
    """Format a number of blobs for display, such as "3 objects or parts"."""
    return "1 object or part" if blobs == 1 else f"{blobs:,} objects or parts"


def _orphan_issues(store: StoreStatus) -> list[HealthIssue]:
    found = []
    if held := store.orphans.count("held"):
        found.append(
            HealthIssue(
                f"Drive {store.number} has {held:,} orphan files that are kept because they look like lost metadata.",
                "They may be the only copy of objects that the database has lost. Keep them, and restore a later "
                "database if there is one: see docs/operate/recover.md.",
            )
        )
    if foreign := store.orphans.count("foreign"):
        found.append(
            HealthIssue(
                f"Drive {store.number} has {foreign:,} files that are older than its registration.",
                "It comes from another deployment, or its registration was lost with the database.",
            )
        )
    if stuck := store.orphans.count("stuck"):
        found.append(
            HealthIssue(
                f"Drive {store.number} has {stuck:,} orphan files that cannot be removed.",
                "The log says why; mount the drive read-write, or repair its file system.",
            )
        )
    return found


def status(region: str) -> RepairStatus:
    """Return the repair status of a region.

    It must be this node's region, because tasks and passes are in the regional database.
    """
    now = datetime.now(UTC)
    stores = list(Store.objects.select_related("node").filter(region__name=region).order_by("number"))
    names = [LOSSES, REBALANCE, *(name(store.number) for store in stores for name in (scrub_name, orphans_name))]
    lost = {each.number: each for each in find_lost(region)}
    unreachable = [number for number, each in lost.items() if not each.is_readable]
    queue, count = _queue(), shard_counts.current(unreachable)
    passes = _scan_statuses(names, now, blobs=sum(each.blobs for each in count.layouts) if count else 0)
    losses, queued = passes[LOSSES], counting.awaiting_repair_by_store()
    return RepairStatus(
        stores=[
            _store_status(
                store,
                losses,
                passes[scrub_name(store.number)],
                passes[orphans_name(store.number)],
                lost=lost.get(store.number),
                queued=queued,
            )
            for store in stores
            if store.state != StoreState.REMOVED
        ],
        losses=losses,
        rebalance=passes[REBALANCE],
        queue=queue,
        count=count,
        redundancy=redundancy(unreachable, count),
        waiting=counting.shards_awaiting_repair(unreachable),
        failing=_failing(),
        repairs_per_second=repair_rate.per_second(now),
        pause=repair_pause.current(region),
    )


@dataclass(frozen=True, slots=True)
class RepairSummary:
    """A summary of repair status that is cheap to compute."""

    waiting: int
    """The number of queued repairs, capped at `SUMMARY_LIMIT`."""
    redundancy: Redundancy
    protection: Protection
    lost: Sequence[LostStore]
    full: int
    """The number of full stores."""
    paused: bool
    single_store: bool
    stuck: Sequence[str]


def summarize(region: str) -> RepairSummary:
    repairs = TaskRow.objects.filter(kind=TaskKind.REPAIR_BLOB)
    lost = find_lost(region)
    unreachable = [store.number for store in lost if not store.is_readable]
    count = shard_counts.current(unreachable)
    leaving = Store.objects.filter(region__name=region, state=StoreState.LEAVING)
    writable = Store.objects.filter(region__name=region, state=StoreState.ACTIVE, read_only=False)
    writable = writable.exclude(number__in=[store.number for store in lost])
    return RepairSummary(
        waiting=repairs.order_by()[:SUMMARY_LIMIT].count(),
        redundancy=redundancy(unreachable, count),
        protection=protection(current_policy(region), unreachable, count),
        stuck=[text for store in leaving if (text := stuck_removals.problem(store))],
        lost=lost,
        full=writable.filter(last_seen_at__isnull=False, free_bytes__lt=FULL_BYTES).count(),
        paused=repair_pause.current(region) is not None,
        single_store=Store.objects.filter(region__name=region).exclude(state=StoreState.REMOVED).count() == 1,
    )


def _scan_statuses(names: Iterable[str], now: datetime, *, blobs: int) -> dict[str, ScanStatus]:
    return {
        name: _scan_status(name, state, held=held, now=now, blobs=blobs)
        for name, (state, held) in repair.pass_states(list(names)).items()
    }


def _scan_status(name: str, state: PassState, *, held: bool, now: datetime, blobs: int) -> ScanStatus:
    last = state.last
    share = left_seconds = None
    if state.began is None:
        phase = "done" if last is not None else "never"
    else:
        phase = "running" if held else "waiting"
        share = _progress(state.counts, last.counts if last else {})
        if blobs and "blobs" in state.counts:  # Re-encoding changes the number of shards, but not that of blobs.
            share = min(0.99, state.counts["blobs"] / blobs)
        if share:
            left_seconds = (now.timestamp() - state.began) * (1 - share) / share
    return ScanStatus(
        name=name,
        state=phase,
        requested=state.requested is not None,
        began=_time(state.began),
        ended=_time(last.ended) if last else None,
        share=share,
        left_seconds=left_seconds,
        counts=state.latest_counts,
    )


def _progress(counts: Mapping[str, int], before: Mapping[str, int]) -> float | None:
    for what in ("bytes", "files", "shards"):
        if before.get(what):
            return min(0.99, counts.get(what, 0) / before[what])
    return None


def _store_status(
    store: Store,
    losses: ScanStatus,
    scrub: ScanStatus,
    orphans: ScanStatus,
    *,
    lost: LostStore | None,
    queued: Counter[tuple[int, str]],
) -> StoreStatus:
    seen, away = store.last_seen_at, lost is not None and not lost.is_readable
    return StoreStatus(
        number=store.number,
        node=store.node.hostname or store.node.node_id,
        state="away" if away else store.state,
        read_only=store.read_only,
        last_seen=seen,
        label=store_label(store, is_lost=lost is not None, rebuilding=counting.stores_awaiting_repair(queued)),
        capacity_bytes=store.capacity_bytes,
        free_bytes=store.free_bytes if seen and not away else None,
        found_missing=max(losses.count(f"{store.number}/missing"), scrub.count("missing")),
        found_corrupt=max(losses.count(f"{store.number}/corrupt"), scrub.count("corrupt")),
        scrub=scrub,
        orphans=orphans,
        path=store.path,
        lost=lost,
        missing=queued[store.number, RepairReason.MISSING] + queued[store.number, RepairReason.OWED],
        corrupt=queued[store.number, RepairReason.CORRUPT],
        stuck=stuck_removals.problem(store),
    )


def _queue() -> list[QueueCounts]:
    now = ClockTimestamp()
    running = Q(dead=False, holder__isnull=False, due__gt=now)
    rows = (
        TaskRow.objects.values("kind", "priority")
        .annotate(
            dead_ones=Count("id", filter=Q(dead=True)),
            running=Count("id", filter=running),
            pending=Count("id", filter=Q(dead=False) & ~running),
            failing=Count("id", filter=Q(dead=False, last_error__isnull=False) & ~running),
            oldest=Min("due", filter=Q(dead=False) & ~running),
        )
        .order_by("kind", "priority")
    )
    at = datetime.now(UTC)
    return [
        QueueCounts(
            kind=row["kind"],
            priority=row["priority"],
            pending=row["pending"],
            running=row["running"],
            failing=row["failing"],
            dead=row["dead_ones"],
            oldest_seconds=max(0.0, (at - row["oldest"]).total_seconds()) if row["oldest"] else None,
        )
        for row in rows
    ]


def _failing() -> list[FailingTask]:
    rows = TaskRow.objects.filter(last_error__isnull=False).order_by("-dead", "priority", "id")[:FAILING_SHOWN]
    return [
        FailingTask(row.pk, row.kind, row.key, row.attempts, row.dead, row.due, row.last_error or "") for row in rows
    ]


def _time(seconds: float | None) -> datetime | None:
    return None if seconds is None else datetime.fromtimestamp(seconds, UTC)
