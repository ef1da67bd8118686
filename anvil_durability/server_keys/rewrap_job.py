"""The background job that rewraps everything under previous server keys with the current one.

A request can read a wrapped key before the job replaces it, and store it in a row that the job has already passed. The
job therefore waits for such requests after each pass, and repeats the pass until it finds nothing.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections import Counter
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Final

from anvil_durability.databases.in_thread import in_thread
from anvil_durability.server_keys.node_keys import NodeKeys
from anvil_durability.server_keys.rewrap_state import (
    LEASE_NAME,
    RewrapPhase,
    RewrapProgress,
    RewrapState,
    read_rewrap_state,
)
from anvil_durability.server_keys.wrapped_columns import WRAPPED_TABLES
from dataplane.crypto.keys import KeyRing
from dataplane.jobs.key_usage import CursorRows
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseLostError, LeaseManager
from dataplane.tasks.registry import PeriodicJob

logger = logging.getLogger("anvil_durability.server_keys.rewrap_job")

_INTERVAL_SECONDS: Final = 30.0
_TABLE_NAMES: Final = (*(table.name for table in WRAPPED_TABLES), None)


@dataclass(frozen=True, slots=True)
class RewrapPacing:
    page_rows: int = 1000
    work_seconds: float = 0.25
    """The time after which the job saves its position, pauses, and checks again that the nodes agree."""
    pause_factor: float = 3.0
    """The length of a pause relative to the work before it, so that the job slows down when the database does."""
    settle_seconds: float = 3600.0
    """The time between two passes, in which requests that have read an old wrapped key finish."""
    retry_seconds: float = 86_400.0
    """The time between two passes when only unreadable values remain."""


class RewrapJob:
    def __init__(self, current_id: str, keys: Mapping[str, bytes], rows: CursorRows, pacing: RewrapPacing) -> None:
        self._ring = KeyRing(current_id, keys)
        self._own_keys = NodeKeys.of(current_id, keys)
        self._rows = rows
        self._pacing = pacing
        self._is_only_key = False
        """Whether no other key was ever used. Only a node's start changes that, and that node then does the work."""

    def periodic_job(self, keeper: LeaseManager) -> PeriodicJob:
        return keeper.periodic(LEASE_NAME, self._run, _INTERVAL_SECONDS, is_due=self._is_due)

    async def _is_due(self) -> bool:
        if self._is_only_key:
            return False
        state = await in_thread(read_rewrap_state)
        self._is_only_key = len(state.keys.used_ids) == 1
        return self._has_work(state)

    def _has_work(self, state: RewrapState) -> bool:
        agreed = state.keys.agreed
        return agreed is not None and agreed.current == self._own_keys.current and state.phase is RewrapPhase.REWRAPPING

    async def _run(self, lease: HeldLease) -> None:
        """Start or resume a pass, and return when it ends or has to wait."""
        while self._has_work(state := await in_thread(read_rewrap_state)):
            started = time.monotonic()
            progress = await in_thread(self._advance, state)
            if not await self._rows.save_cursor(lease.name, lease.holder, lease.token, asdict(progress)):
                raise LeaseLostError(f"the lease {lease.name!r} was lost")
            if progress.table is None:
                _log_pass(progress)
                return
            await asyncio.sleep((time.monotonic() - started) * self._pacing.pause_factor)

    def _advance(self, state: RewrapState) -> RewrapProgress:
        """Rewrap at least one page, and continue until a pause is due or the pass ends."""
        progress, pacing, started = state.progress, self._pacing, time.monotonic()
        if progress.table is None:
            progress = RewrapProgress(
                progress.epoch,
                state.rings_digest,
                progress.pass_number + 1,
                _TABLE_NAMES[0],
                rewrapped=progress.rewrapped,
            )
        self._rewrap_page(progress)
        while progress.table is not None and time.monotonic() - started < pacing.work_seconds:
            self._rewrap_page(progress)
        if progress.table is None:
            progress.not_before = state.now + (pacing.retry_seconds if progress.is_verified else pacing.settle_seconds)
        return progress

    def _rewrap_page(self, progress: RewrapProgress) -> None:
        index = _TABLE_NAMES.index(progress.table)
        page = WRAPPED_TABLES[index].rewrap_page(self._ring, progress.after, self._pacing.page_rows)
        progress.scanned += page.scanned
        progress.found += page.found
        progress.rewrapped += page.rewrapped
        progress.unreadable = dict(Counter(progress.unreadable) + page.unreadable)
        progress.unreadable_row = page.unreadable_row or progress.unreadable_row
        progress.after = page.last_id
        if page.last_id is None:
            progress.table = _TABLE_NAMES[index + 1]


def _log_pass(progress: RewrapProgress) -> None:
    extra = {"pass": progress.pass_number, "rewrapped": progress.rewrapped, "unreadable": progress.unreadable}
    if progress.unreadable:
        logger.warning("Some values cannot be rewrapped: run `anvil admin server-key status`", extra=extra)
    elif progress.is_verified:
        logger.info("Rewrapping is complete: no row of this region needs a previous server key", extra=extra)
    else:
        logger.info("A rewrapping pass has ended, and another will verify it", extra=extra)
