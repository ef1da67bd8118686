"""The periodic job that delivers the access logs of all processes. One steward in the region runs it at a time."""

from __future__ import annotations

from anvil_site.configuration.options import Options
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import IDLE_INTERVAL_SECONDS, PeriodicJob
from s3gateway.access_logs.delivery import LogDelivery

INTERVAL_SECONDS = 1.0


def access_log_job(options: Options, delivery: LogDelivery, keeper: LeaseManager) -> PeriodicJob:
    async def deliver(_lease: HeldLease) -> None:
        await delivery.deliver_due()

    # Lines become due without a database change, so idle for at most a tenth of the roll interval.
    rest_seconds = min(IDLE_INTERVAL_SECONDS, options.access_log_roll_seconds / 10)
    return keeper.periodic("access-logs", deliver, INTERVAL_SECONDS, is_due=delivery.is_due, rest_seconds=rest_seconds)
