"""Runs scheduled backups. Each due backup is run by one node of the region."""

from __future__ import annotations

import logging
from functools import partial
from typing import Final

from anvil_site.backup.create import create
from anvil_site.backup.manifest import instant_of
from anvil_site.backup.progress import Progress
from anvil_site.backup.targets.locations import target_at
from anvil_site.configuration.options import Options
from anvil_site.databases.in_thread import in_thread
from control.deployment import installed
from control.models import BackupSchedule
from control.services import backup_schedules
from dataplane.tasks.registry import REST_SECONDS, PeriodicJob
from dataplane.telemetry import metrics

logger = logging.getLogger(__name__)

_EVERY_SECONDS: Final = 20.0


class ScheduledBackups:
    def __init__(self, options: Options, node_id: str) -> None:
        self._options = options
        self._node_id = node_id

    def periodic_job(self) -> PeriodicJob:
        return PeriodicJob("backups", self.run, _EVERY_SECONDS, REST_SECONDS)

    async def run(self) -> None:
        """Run all due backups, then re-raise the last failure, if any."""
        failure: Exception | None = None
        while schedule := await in_thread(lambda: backup_schedules.take_due(self._options.region, self._node_id)):
            try:
                await self._make(schedule)
            except Exception as error:
                failure = error
                reason = _reason(error)
                logger.error("Backup failed", extra={"place": schedule.place, "reason": reason})
                metrics.BACKUP_RUNS_FAILED.inc()
                await in_thread(partial(backup_schedules.failed, schedule, reason))
        await self._report()
        if failure is not None:
            raise failure

    async def _make(self, schedule: BackupSchedule) -> None:
        place = await in_thread(lambda: backup_schedules.place_of(schedule, installed().key_ring))
        verify = await in_thread(backup_schedules.is_verification_due, schedule)
        made = await create(self._options, target_at(place), Progress(), keep=schedule.keep, verify=verify)
        manifest = made.manifest
        if verify:
            await in_thread(backup_schedules.verified, schedule)
        facts = {"place": schedule.place, "backup": manifest.id}
        if made.repaired:
            logger.warning("Damaged files of the backup were copied again", extra={**facts, "files": made.repaired})
        if made.foreign:
            logger.warning("Backups of unknown origin are kept", extra={**facts, "foreign": made.foreign})
        lacking = [f"It lacks {len(manifest.unreadable)} blobs that are unreadable."] if manifest.unreadable else []
        problems = [*lacking, *made.problems]
        problem = f"{manifest.id} was made. {problems[0]}" if problems else ""
        await in_thread(backup_schedules.done, schedule, None if lacking else manifest.id, problem)
        if problem:
            metrics.BACKUP_RUNS_FAILED.inc()
            logger.error("Backup made with problems", extra={**facts, "problems": len(problems), "reason": problem})
        else:
            metrics.BACKUP_RUNS_DONE.inc()
            logger.info("Backup made", extra={**facts, "removed": made.removed, "verified": verify})

    async def _report(self) -> None:
        """Update the schedule metrics for the whole region, so that alerts do not depend on the node that failed."""
        standing = await in_thread(lambda: backup_schedules.standing(self._options.region))
        good = standing.schedules - standing.failed - standing.late
        for state, count in (("failed", standing.failed), ("late", standing.late), ("good", good)):
            metrics.BACKUP_SCHEDULES.labels(state).set(count)
        metrics.BACKUP_LAST_SUCCESS.set(instant_of(standing.oldest).timestamp() if standing.oldest else 0)


def _reason(error: BaseException) -> str:
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return str(error) or type(error).__name__
