"""The steward's job for the region's copy of the global database, and the pausing of jobs that cannot use the copy."""

from __future__ import annotations

import logging
import time
from collections.abc import Iterable
from dataclasses import replace
from functools import partial
from typing import Final

from django.db import Error, OperationalError
from psycopg.errors import LockNotAvailable

from anvil_durability.databases.in_thread import in_thread
from anvil_durability.promotion import generations
from control.deployment import get_deployment
from control.global_copy import transfer
from control.global_copy.link import LINK
from control.global_copy.source import Source, using
from control.models import Node, NodeState
from dataplane.errors import Conflict, Unavailable
from dataplane.tasks.registry import PeriodicJob
from dataplane.telemetry import metrics

logger = logging.getLogger("anvil_site.node.cluster.copy_upkeep")

INTERVAL_SECONDS: Final = 0.5
_NEED_SECONDS: Final = 5.0
"""The interval at which the steward finds out whether the region needs a copy."""
_LOCK_RETRY_SECONDS: Final = 20.0
"""The pause after a load has met a long transaction. Each attempt delays the writers of a table by a second."""


class CopyUpkeep:
    def __init__(self, region: str) -> None:
        self._region = region
        self._is_needed = self._is_exported = False
        self._decide_at = self._retry_at = 0.0

    def periodic_jobs(self) -> list[PeriodicJob]:
        return [] if LINK.settings is None else [PeriodicJob("global-copy", self.run, INTERVAL_SECONDS)]

    def prepare(self) -> None:
        """Give a starting node's region a usable copy, so that a node that is ready survives a cut. This blocks."""
        if LINK.settings is None or LINK.is_cut_off:
            return
        try:
            with using(Source.ORIGINAL):
                self._follow()
                if self._is_needed and transfer.read_state().expires_at is None:
                    self._follow()  # The first run may have only withdrawn an unfit copy.
                    time.sleep(transfer.SETTLING_TIME.total_seconds())
                    self._follow()
        except (Error, Unavailable) as error:  # The steward keeps trying, and the node can serve meanwhile.
            logger.warning("The region has no copy of the global database yet", extra={"reason": str(error)})

    async def run(self) -> None:
        if self._is_needed or LINK.is_cut_off or time.monotonic() >= self._decide_at:
            await in_thread(self._run)

    def _run(self) -> None:
        try:
            if not LINK.is_cut_off:
                with using(Source.ORIGINAL):
                    self._follow()
        finally:
            self._export()

    def _follow(self) -> None:
        if time.monotonic() >= self._decide_at:
            self._decide_at = time.monotonic() + _NEED_SECONDS
            self._is_needed = self._needs_copy()
            if self._is_needed:
                generations.forget_settled_rows()
            else:
                LINK.copy.remove()
        if self._is_needed and time.monotonic() >= self._retry_at:
            try:
                LINK.copy.keep_current(before_load=self._merge_copy)
            except OperationalError as error:
                if isinstance(error.__cause__, LockNotAvailable):
                    self._retry_at = time.monotonic() + _LOCK_RETRY_SECONDS
                raise

    def _merge_copy(self) -> None:
        from anvil_durability.promotion import rejoining  # noqa: PLC0415 - only with several regions

        rejoining.merge_copy(self._region)

    def _needs_copy(self) -> bool:
        """Return whether another region has nodes. A site that was given up or replaced must not serve alone."""
        try:
            get_deployment().regional.check_database()
        except Conflict:
            return False
        return Node.objects.exclude(region__name=self._region).exclude(state=NodeState.REMOVED).exists()

    def _export(self) -> None:
        if self._is_needed or LINK.is_cut_off:
            confirmed_at = transfer.read_state().confirmed_at
            metrics.GLOBAL_COPY_CONFIRMED.labels(self._region).set(confirmed_at.timestamp() if confirmed_at else 0)
            self._is_exported = True
        elif self._is_exported:
            metrics.GLOBAL_COPY_CONFIRMED.labels(self._region).set(metrics.ENDED)
            self._is_exported = False


def pausing_in_cuts(jobs: Iterable[PeriodicJob]) -> list[PeriodicJob]:
    """Return the jobs so that they wait for the global database, instead of acting on a copy that may be stale."""
    return [replace(job, run=partial(_run_unless_cut_off, job)) for job in jobs]


async def _run_unless_cut_off(job: PeriodicJob) -> None:
    if not LINK.is_cut_off:
        with using(Source.ORIGINAL):
            await job.run()
