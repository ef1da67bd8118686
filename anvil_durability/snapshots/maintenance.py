"""Checks the newest metadata snapshot, writes the next and deletes old ones, on the node that holds the lease."""

from __future__ import annotations

import logging
import time
from dataclasses import replace
from typing import Final

from anvil_durability.databases.in_thread import in_thread
from anvil_durability.options import DurabilityOptions
from anvil_durability.snapshots import storage
from anvil_durability.snapshots.catalog import SnapshotCatalog, SnapshotSchedule
from anvil_durability.snapshots.contents import DatabaseState, read_state
from anvil_durability.snapshots.descriptor import SnapshotContents, SnapshotDescriptor
from anvil_durability.snapshots.dump import dump
from anvil_durability.snapshots.layout import SnapshotLayout
from dataplane.crypto.keys import KeyRing
from dataplane.jobs.scans.passes import PassRows
from dataplane.shards.snapshot_ids import new_snapshot_prefix
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseLostError
from dataplane.transport.base import ShardTransport

logger = logging.getLogger("anvil_durability.snapshots.maintenance")

_MAX_ATTEMPTS: Final = 3
"""The maximum number of snapshot attempts in one run. Each attempt avoids the stores that failed before."""


async def find_problem(transport: ShardTransport, catalog: SnapshotCatalog, *, full: bool) -> str | None:
    """Return why the newest snapshot must be replaced, or None. See `storage.find_damage` for `full`."""
    if (problem := await storage.find_damage(transport, catalog.kept[-1], full=full)) is not None:
        return problem
    added = sorted({store.number for store in await transport.writable(0)} - set(catalog.offered))
    return f"it does not cover the stores {added}" if added else None


class SnapshotMaintenance:
    """One round of snapshot maintenance by the lease holder. Catalog updates are fenced by the lease's token."""

    def __init__(
        self,
        options: DurabilityOptions,
        transport: ShardTransport,
        rows: PassRows,
        lease: HeldLease,
        *,
        version: str,
        schedule: SnapshotSchedule,
        catalog: SnapshotCatalog,
        state: DatabaseState,
    ) -> None:
        self._options = options
        self._version = version
        self._transport = transport
        self._rows = rows
        self._lease = lease
        self._schedule = schedule
        self._catalog = catalog
        self._state = state
        self._clock_offset = state.now - time.monotonic()

    async def run(self) -> None:
        """Check, write and delete snapshots as scheduled.

        Raises `BackupFailed` if a snapshot fails, and `LeaseLostError` if the lease is lost.
        """
        catalog = self._catalog
        if catalog.is_check_due(self._now(), self._schedule):
            await self._check()
            await self._delete_discarded()
        await self._save()
        if not catalog.is_snapshot_due(self._now(), self._schedule):
            return
        await self._delete_discarded()  # Free the space of any interrupted snapshot first.
        started_at = self._now()
        catalog.not_before = started_at + self._schedule.check_seconds  # This also holds if the process is killed.
        try:
            await self._make_snapshot()
        except Exception:
            catalog.not_before = max(catalog.not_before, self._end_of_pause(started_at))
            await self._delete_discarded()
            raise
        catalog.started_at, catalog.not_before = started_at, self._end_of_pause(started_at)
        catalog.checked_at = catalog.scrubbed_at = self._now()
        await self._save()
        if (await in_thread(read_state, self._options.secret_keys[1])).fingerprint != catalog.fingerprint:
            catalog.note_change(started_at)
        await self._delete_discarded()

    async def _check(self) -> None:
        catalog = self._catalog
        if catalog.kept and not catalog.damaged:
            full = catalog.is_scrub_due(self._now(), self._schedule)
            problem = await find_problem(self._transport, catalog, full=full)
            if full:
                catalog.scrubbed_at = self._now()
            if problem is not None:
                extra = {"snapshot": catalog.kept[-1].name, "reason": problem}
                logger.warning("The metadata snapshot will be replaced", extra=extra)
                catalog.damaged = True
                catalog.note_change(self._now())
        catalog.checked_at = self._now()

    async def _make_snapshot(self) -> None:
        catalog, started = self._catalog, time.monotonic()
        offered = await self._writable()
        avoided: set[int] = set()
        for attempt in range(1, _MAX_ATTEMPTS + 1):
            try:
                snapshot = await self._write(avoided)
                break
            except storage.SnapshotWriteFailed as failure:
                if attempt == _MAX_ATTEMPTS:
                    raise
                logger.warning("Stores failed to take the metadata snapshot", extra={"reason": str(failure)})
                avoided |= failure.stores
                await self._delete_discarded()
        catalog.add(snapshot)
        catalog.fingerprint, catalog.offered = self._state.fingerprint, offered
        catalog.record_key_ids(sorted(self._options.secret_keys[1]))
        logger.info(
            "Metadata snapshot written",
            extra={
                "snapshot": snapshot.name,
                "bytes": snapshot.size,
                "profile": str(snapshot.profile),
                "seconds": round(time.monotonic() - started, 3),
            },
        )

    async def _write(self, avoided: set[int]) -> SnapshotLayout:
        catalog = self._catalog
        layout = await storage.place_snapshot(
            self._transport,
            new_snapshot_prefix(self._now()),
            expected_bytes=catalog.kept[-1].size if catalog.kept else 0,
            floor=self._options.min_profile,
            avoided=avoided,
        )
        others = list(catalog.discarded)

        async def store_piece(data: bytes) -> None:
            nonlocal layout
            layout = replace(layout, size=layout.size + len(data))
            # The catalog lists each piece before it exists, so that the next holder can clean up after a kill.
            catalog.discarded = [*others, layout]
            await self._save()
            await storage.write_blob(self._transport, layout.piece(layout.piece_numbers[-1]), data)

        manifest, stores = await dump(self._options, self._version, layout, store_piece)
        ring = KeyRing(*self._options.secret_keys)
        descriptor = SnapshotDescriptor.seal(SnapshotContents(manifest, layout, stores), catalog.lineage, ring)
        return await storage.write_descriptor(self._transport, layout, descriptor.encode())

    async def _delete_discarded(self) -> None:
        """Delete discarded snapshots. Unreachable ones stay in the catalog until their stores return or are removed."""
        left = [await storage.delete(self._transport, layout) for layout in self._catalog.discarded]
        self._catalog.discarded = [layout for layout in left if layout is not None]
        await self._save()

    async def _writable(self) -> list[int]:
        return sorted(store.number for store in await self._transport.writable(0))

    async def _save(self) -> None:
        lease, self._catalog.saved_at = self._lease, self._now()
        if not await self._rows.save_cursor(lease.name, lease.holder, lease.token, self._catalog.as_cursor()):
            raise LeaseLostError(f"the lease {lease.name!r} was lost")

    def _end_of_pause(self, started_at: float) -> float:
        # Names have a resolution of one second, and no two snapshots may share one.
        return self._now() + max(1.0, self._schedule.pause_after(self._now() - started_at))

    def _now(self) -> float:
        return time.monotonic() + self._clock_offset
