"""Assembles the steward's jobs for the server key."""

from __future__ import annotations

from functools import partial

from anvil_durability.databases.in_thread import in_thread
from anvil_durability.server_keys.rewrap_job import RewrapJob, RewrapPacing
from anvil_durability.server_keys.usage_limit import KeyUseReporter, enforce_usage_limit
from anvil_site.configuration.options import Options
from dataplane.jobs.key_usage import CursorRows, KeyUsageJob
from dataplane.metadata.journal.journal import Journal
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import PeriodicJob


def server_key_jobs(options: Options, journal: Journal, rows: CursorRows, keeper: LeaseManager) -> list[PeriodicJob]:
    """Return the jobs for the usage limit and the job that rewraps."""
    current_id, keys = options.secret_keys
    usage = KeyUsageJob(current_id, journal.latest_number, rows, partial(in_thread, enforce_usage_limit))
    rewrap = RewrapJob(current_id, keys, rows, RewrapPacing())
    return [usage.periodic_job(keeper), KeyUseReporter().periodic_job(), rewrap.periodic_job(keeper)]
