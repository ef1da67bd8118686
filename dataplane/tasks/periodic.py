"""Runs periodic jobs, at longer intervals while the databases that they read are unchanged."""

from __future__ import annotations

import asyncio
import logging

import psycopg

from dataplane.errors import MetadataUnavailable, RegionCutOff, Unavailable
from dataplane.runtime.clock import seconds_to_next_multiple
from dataplane.tasks.changes import CommitWatcher
from dataplane.tasks.registry import PeriodicJob
from dataplane.tasks.waiting import cancel_and_wait, pause, wait_for_first
from dataplane.telemetry import metrics

logger = logging.getLogger("dataplane.tasks.periodic")

PERIODIC_GRACE_SECONDS = 2.0


async def run_periodically(job: PeriodicJob, stop: asyncio.Event, changes: CommitWatcher | None = None) -> None:
    """Run `job` now and then every `every_seconds`, or every `rest_seconds` while the databases are unchanged.

    Failures are logged and do not end the loop. When `stop` is set, a running job gets a short grace period and is then
    cancelled, because some jobs run for days.
    """
    while not stop.is_set():
        seen = 0 if changes is None else changes.count
        running = asyncio.ensure_future(job.run())
        try:
            await wait_for_first(stop, {running}, None)
            if not running.done():
                await asyncio.wait({running}, timeout=PERIODIC_GRACE_SECONDS)
        finally:
            await cancel_and_wait(running)
        if not running.cancelled():
            _record_run(job, running.exception())
        has_failed = running.cancelled() or running.exception() is not None
        await pause(stop, seconds_to_next_multiple(job.every_seconds) if job.is_aligned else job.every_seconds)
        if changes is not None and job.rest_seconds > job.every_seconds and not has_failed:
            await wait_for_change(stop, changes, seen, job.rest_seconds - job.every_seconds)


async def wait_for_change(stop: asyncio.Event, changes: CommitWatcher, seen: int, seconds: float) -> None:
    """Wait until `stop` is set, the databases have changed since `seen`, or `seconds` have passed."""
    changing = asyncio.ensure_future(changes.after(seen))
    try:
        await wait_for_first(stop, {changing}, seconds)
    finally:
        changing.cancel()


def _record_run(job: PeriodicJob, error: BaseException | None) -> None:
    metrics.JOB_RUNS.labels(job.name, "failed" if error else "done").inc()
    if error is None:
        metrics.JOB_LAST_DONE.labels(job.name).set_to_current_time()
    else:
        log_failure(logger, "Periodic job failed", error, job=job.name)


def log_failure(log: logging.Logger, what: str, error: BaseException, **fields: object) -> None:
    """Log a failure, with a traceback only if it may be a bug and not an unavailable dependency."""
    if _is_database_outage(error):
        log.warning("%s: no database", what, extra={**fields, "error": str(_first(error)).strip()})
    elif isinstance(error, Unavailable):
        log.warning(what, extra={**fields, "error": str(error)})
    else:
        log.error(what, exc_info=error, extra=fields)


def _is_database_outage(error: BaseException) -> bool:
    if isinstance(error, BaseExceptionGroup):
        return all(map(_is_database_outage, error.exceptions))
    return isinstance(error, MetadataUnavailable) or isinstance(
        error.__cause__, psycopg.OperationalError | RegionCutOff
    )


def _first(error: BaseException) -> BaseException:
    return _first(error.exceptions[0]) if isinstance(error, BaseExceptionGroup) else error
