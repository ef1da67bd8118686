"""The orphan sweep, which removes a store's shard files that belong to no live blob.

Orphans result from crashes between writing a file and its row, from failed commits, and from repairs that moved a
shard. These safeguards prevent a needed file from being removed:

- A write in progress (a PUT, a part or a repair) creates files before its row, so files changed within the grace period
  are skipped. A writer can stall for longer, for example on a suspended machine, so the blob ID is barred in the
  database before its file is removed (`metadata/redundancy/sweep_rows.py`). A late commit then fails. Copies and
  completed uploads refer only to blobs that already have rows.
- If the row assigns the shard to another store, the file is removed only after that store's copy has been verified and
  the row has been checked again. If the blob is unreadable without the file, the row is pointed at it instead. An older
  copy of the database finds the shards that have moved since in this way.
- Files older than the store's registration are counted but never removed. They indicate a store from another
  deployment, or a database restored to a time before the store existed. A store from another region cannot register at
  all. If such a store is copied without its file times, the time of the last sweep noted on it identifies it.
- A database restored to an earlier time lacks the rows of newer files. If it has no record of the last sweep noted on
  the store, if it is a copy of the one that the last sweep used, or if more than 1,000 files and more than a tenth of
  the store appear orphaned, files without a row are retained until an operator approves their removal
  (`REMOVE_ORPHANS`).
- `anvil recover` places the same hold on every store (`held_state`).
- Files whose names are not shard names are counted and skipped.
- The files of metadata snapshots have no rows. They are neither counted nor removed.

A pass counts in one walk and removes in a second, so that the limit is checked before anything is deleted.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import replace
from typing import Protocol, TypeVar
from uuid import UUID

from dataplane.contracts.storage import BlobRecord
from dataplane.jobs.scans.findings import REPAIR_REASONS, BlobRows, DamageReporter, KnownBlob
from dataplane.jobs.scans.orphan_rules import OrphanCandidates, OrphanRules
from dataplane.jobs.scans.pass_names import REMOVE_ORPHANS, orphans_name
from dataplane.jobs.scans.passes import PassInterrupted, PassProgress, PassRunner, PassState, store_pass_job
from dataplane.shards.maintenance.inspect import ShardState, inspect_shard
from dataplane.shards.snapshot_ids import is_snapshot_id
from dataplane.shards.store.files import StoreDirectory
from dataplane.shards.store.sweep_mark import advance_mark, read_mark, write_mark
from dataplane.shards.store.walk import FileTimes, FoundShard, StoreWalk, batched, parse_shard
from dataplane.tasks.registry import PeriodicJob
from dataplane.telemetry import metrics
from dataplane.transport.background_executor import BackgroundExecutor
from dataplane.transport.base import ShardTransport, StoreFailed

logger = logging.getLogger("dataplane.jobs.scans.orphans")

Result = TypeVar("Result")

NAMES_PER_BATCH = 1000

RECHECK_SECONDS = 300.0
"""The delay after a pass that left a misplaced file, which allows time for its shard to be repaired."""

MIN_BARRED_SECONDS = 60.0

SKIP_REASONS = ("young", "held", "foreign", "misplaced", "stuck", "strange")
"""The reasons why an unexpected file was not removed. They are used as metric labels."""

_REMOVING = "remove"
_LINEAGE = "lineage"
_HOLDING = "holding"
_ROLLED_BACK = "rolled_back"
_USED_BEFORE = "used_before"


class OrphanRows(BlobRows, Protocol):
    async def bar(self, blob_ids: Sequence[UUID], *, keep_seconds: float) -> frozenset[UUID]:
        """Prevent blobs that have no row from being committed later, and return the IDs for which that succeeded."""
        ...

    async def lineage(self) -> str:
        """Return a value that changes when the database is replaced by a copy that may be older."""
        ...

    async def move_shards(self, blob: BlobRecord, stores: Sequence[int]) -> bool:
        """Record new stores for a blob's shards. Return False if the row has changed or is unreferenced."""
        ...


def held_state() -> PassState:
    """Return a sweep state that retains all unknown files until an operator requests their removal."""
    return PassState(about={_ROLLED_BACK: "yes"})


BatchVisitor = Callable[[PassProgress, str, OrphanCandidates], Awaitable[None]]


class OrphanSweep:
    """The job that removes orphan files from one of this node's stores."""

    def __init__(
        self,
        store: StoreDirectory,
        lane: BackgroundExecutor,
        rows: OrphanRows,
        *,
        reports: DamageReporter,
        transport: ShardTransport,
        passes: PassRunner,
        rules: OrphanRules,
        interval_seconds: float,
    ) -> None:
        self._store = store
        self._walk = StoreWalk(store.path)
        self._executor = lane
        self._rows = rows
        self._reports = reports
        self._transport = transport
        self._passes = passes
        self._rules = rules
        self._interval_seconds = interval_seconds
        self._name = orphans_name(store.number)
        self._label = str(store.number)
        self._marked: float | None = None
        self._has_compared_mark = False

    def periodic_job(self) -> PeriodicJob:
        return store_pass_job(self._name, self.run, self._interval_seconds)

    async def run(self) -> None:
        """Start a pass if one is due, or resume the current one."""
        self._has_compared_mark = False  # The database may have been rolled back since the last call.
        state = await self._passes.run(
            self._name, self._work, due=lambda state: state.due(self._passes.now(), self._interval_seconds)
        )
        self._update_metrics(state)
        await self._record_sweep(state)

    def _update_metrics(self, state: PassState) -> None:
        if state.last is None:
            return
        metrics.SWEEP_LAST_END.labels(self._name).set(state.last.ended)
        for kind in SKIP_REASONS:
            metrics.ORPHAN_FILES.labels(self._label, kind).set(state.last.counts.get(kind, 0))

    async def _record_sweep(self, state: PassState) -> None:
        """Record the last sweep on the store.

        This follows the database update, so the store's record is never ahead.
        """
        if state.last is None or state.began is not None or self._marked == state.last.ended:
            return
        ended = state.last.ended
        # A later mark that a sweep has already seen comes from a clock that was ahead, and would look like a rollback.
        record = write_mark if self._has_compared_mark else advance_mark
        try:
            await self._in_store(lambda: record(self._store.pin.current().as_path(), ended))
        except PassInterrupted as error:
            logger.warning("Cannot record the sweep on its store", extra={"reason": str(error)})
        self._marked = ended

    async def _work(self, progress: PassProgress) -> float | None:
        state = progress.state
        lineage = await self._rows.lineage()
        if state.about.get(_LINEAGE, lineage) != lineage:
            state.about[_ROLLED_BACK] = "yes"
            if state.phase == _REMOVING:
                state.options[_HOLDING] = True
        state.about[_LINEAGE] = lineage
        if state.phase != _REMOVING:
            await self._detect_rollback(state)
            await self._walk_through(progress, self._count)
            if not self._anything_to_remove(progress):
                return self._next_delay(progress)
            # The removal phase counts the skipped files again.
            state.counts = {}
            await progress.begin_phase(_REMOVING)
        await self._walk_through(progress, self._remove)
        return self._next_delay(progress)

    async def _detect_rollback(self, state: PassState) -> None:
        """Flag a database rollback in `state` if the store records a later sweep than the database does.

        The flag persists across passes, and `REMOVE_ORPHANS` clears it. A sweep from before the store's registration
        sets a second flag, which lasts until the store has no foreign files.
        """
        mark = await self._in_store(lambda: read_mark(self._store.path))
        if mark is not None and (state.last is None or state.last.ended < mark):
            state.about[_ROLLED_BACK] = "yes"
        if mark is not None and state.last is None and mark < self._rules.known_since:
            state.about[_USED_BEFORE] = "yes"
        if state.options.get(REMOVE_ORPHANS):
            state.about.pop(_ROLLED_BACK, None)
        self._has_compared_mark = True

    def _anything_to_remove(self, progress: PassProgress) -> bool:
        counts, state = progress.state.counts, progress.state
        unknown, files = counts.get("unknown", 0), counts.get("files", 0)
        too_many = self._rules.too_many(unknown, files) and not state.options.get(REMOVE_ORPHANS)
        if unknown and (too_many or _ROLLED_BACK in state.about):
            state.options[_HOLDING] = True
            progress.count("held", unknown)
            logger.error(
                "Orphan files are kept: %s. They may be the only copy of objects that the database has lost; see "
                "docs/operate/recover.md",
                "suspiciously many" if too_many else "the database may be an older copy",
                extra={"store": self._store.number, "orphans": unknown, "files": files},
            )
            unknown = 0
        elif not unknown and not counts.get("young"):
            state.about.pop(_ROLLED_BACK, None)
        if not counts.get("foreign") and not counts.get("young"):
            state.about.pop(_USED_BEFORE, None)
        return bool(unknown or counts.get("released") or counts.get("misplaced"))

    def _next_delay(self, progress: PassProgress) -> float | None:
        counts = progress.state.counts
        if counts.get("misplaced"):
            return RECHECK_SECONDS
        return self._rules.grace_seconds + 1 if counts.get("young") else None

    async def _walk_through(self, progress: PassProgress, visit: BatchVisitor) -> None:
        for leaf in await self._in_store(self._walk.leaves):
            place = progress.state.place
            if leaf < place.rpartition("/")[0]:
                continue
            after = place.removeprefix(f"{leaf}/") if place.startswith(f"{leaf}/") else ""
            while names := await self._names(leaf, after):
                for batch in batched(names, NAMES_PER_BATCH):
                    began = self._passes.monotonic()
                    await visit(progress, leaf, await self._find_candidates(progress, leaf, batch))
                    await progress.reached(f"{leaf}/{batch[-1]}")
                    # Work at most half of the time, so that requests take priority.
                    await asyncio.sleep(self._passes.monotonic() - began)
                after = names[-1]
        await self._in_store(lambda: None)

    async def _find_candidates(self, progress: PassProgress, leaf: str, names: Sequence[str]) -> OrphanCandidates:
        shards = [shard for name in names if (shard := parse_shard(leaf, name)) is not None]
        progress.count("strange", len(names) - len(shards))
        shards = [shard for shard in shards if not is_snapshot_id(shard.blob_id)]
        progress.count("files", len(shards))
        known = await self._rows.blobs([shard.blob_id for shard in shards])
        unassigned = [
            (shard, row)
            for shard in shards
            if (row := known.get(shard.blob_id)) is None or not row.names(self._store.number, shard.index)
        ]
        unassigned = [(shard, row) for shard, row in unassigned if not await self._adopt(shard, row)]
        times = await self._times(leaf, [shard.name for shard, _ in unassigned])
        rules = replace(self._rules, was_used_before=_USED_BEFORE in progress.state.about)
        candidates = rules.classify(unassigned, times, self._passes.now())
        for kind, number in candidates.skipped.items():
            progress.count(kind, number)
        return candidates

    async def _adopt(self, shard: FoundShard, row: KnownBlob | None) -> bool:
        """Point the row of an unreadable blob at an intact shard on this store, and return whether it names it now."""
        number = self._store.number
        while row is not None and row.refs > 0 and shard.index < len(row.blob.stores):
            if row.names(number, shard.index):
                return True
            blob = row.blob
            here = replace(blob, stores=blob.stores_after({shard.index: number}))
            if await self._is_good(blob, shard.index):
                break
            good = await asyncio.gather(*(self._is_good(blob, index) for index in range(len(blob.stores))))
            if sum(good) >= blob.profile.k or not await self._is_good(here, shard.index, full=True):
                break
            if await self._rows.move_shards(blob, here.stores):
                logger.info("Moved shard found", extra={"blob": str(blob.id), "shard": shard.index, "store": number})
            row = (await self._rows.blobs([shard.blob_id])).get(shard.blob_id)
        return False

    async def _is_good(self, blob: BlobRecord, index: int, *, full: bool = False) -> bool:
        return (await inspect_shard(self._transport, blob, index, full=full)).state is ShardState.GOOD

    async def _count(self, progress: PassProgress, _leaf: str, candidates: OrphanCandidates) -> None:
        progress.count("unknown", len(candidates.unknown))
        progress.count("released", len(candidates.released))
        progress.count("misplaced", len(candidates.misplaced))

    async def _remove(self, progress: PassProgress, leaf: str, candidates: OrphanCandidates) -> None:
        if candidates.unknown and progress.state.options.get(_HOLDING):
            progress.count("held", len(candidates.unknown))
        elif candidates.unknown:
            await self._unlink(progress, leaf, await self._bar(candidates.unknown))
        await self._unlink(progress, leaf, [shard.name for shard in candidates.released])
        for shard, row in candidates.misplaced:
            if await self._is_good_elsewhere(shard, row) and await self._is_still_old(leaf, shard):
                await self._unlink(progress, leaf, [shard.name])
            else:
                progress.count("misplaced")

    async def _bar(self, shards: Sequence[FoundShard]) -> list[str]:
        """Return the names of the files whose blobs this sweep has barred, or that of another store just before."""
        blob_ids = {shard.blob_id for shard in shards}
        keep_seconds = max(MIN_BARRED_SECONDS, self._rules.grace_seconds)
        barred = set(await self._rows.bar(list(blob_ids), keep_seconds=keep_seconds))
        others = await self._rows.blobs(list(blob_ids - barred))
        barred.update(blob_id for blob_id, row in others.items() if not row.refs and not row.blob.stores)
        return [shard.name for shard in shards if shard.blob_id in barred]

    async def _is_good_elsewhere(self, shard: FoundShard, row: KnownBlob) -> bool:
        """Return whether the shard passes a full read on its assigned store, and the assignment is still unchanged."""
        finding = await inspect_shard(self._transport, row.blob, shard.index, full=True)
        if finding.state in REPAIR_REASONS:
            self._reports.report(row.blob.id, shard.index, REPAIR_REASONS[finding.state], parity=row.blob.profile.m)
        if finding.state is not ShardState.GOOD:
            return False
        now = (await self._rows.blobs([shard.blob_id])).get(shard.blob_id)
        return now is not None and now.blob.places == row.blob.places

    async def _is_still_old(self, leaf: str, shard: FoundShard) -> bool:
        times = (await self._times(leaf, [shard.name])).get(shard.name)
        return times is not None and self._passes.now() - times.changed_at >= self._rules.grace_seconds

    async def _unlink(self, progress: PassProgress, leaf: str, names: Sequence[str]) -> None:
        if not names:
            return
        failures: list[OSError] = []

        def remove_all() -> list[int]:
            freed, walk = [], StoreWalk(self._store.pin.current().as_path())
            for name in names:
                try:
                    size = walk.remove(leaf, name)
                except OSError as error:
                    failures.append(error)
                else:
                    freed += [] if size is None else [size]
            return freed

        removed = await self._in_store(remove_all)
        if failures:
            # Continue with the other files. The next pass retries these.
            progress.count("stuck", len(failures))
            logger.warning(
                "Cannot remove orphan files",
                extra={"store": self._store.number, "files": len(failures), "reason": str(failures[0])},
            )
        progress.count("removed", len(removed))
        metrics.ORPHAN_REMOVED_FILES.labels(self._label).inc(len(removed))
        metrics.ORPHAN_REMOVED_BYTES.labels(self._label).inc(sum(removed))
        if removed:
            extra = {"store": self._store.number, "directory": leaf, "files": len(removed), "first": names[0]}
            logger.info("Orphan files removed", extra=extra)

    async def _names(self, leaf: str, after: str) -> list[str]:
        def names() -> list[str]:
            try:
                return self._walk.names(leaf, after)
            except OSError as error:
                logger.error(
                    "Cannot read a shard directory",
                    extra={"store": self._store.number, "directory": leaf, "reason": str(error)},
                )
                return []

        return await self._in_store(names)

    async def _times(self, leaf: str, names: Sequence[str]) -> Mapping[str, FileTimes | None]:
        return await self._in_store(lambda: self._walk.times(leaf, names)) if names else {}

    async def _in_store(self, job: Callable[[], Result]) -> Result:
        def guarded() -> Result:
            self._store.verify_identity()
            return job()

        try:
            return await self._executor.run(guarded)
        except (StoreFailed, OSError) as error:
            raise PassInterrupted(str(error)) from error
