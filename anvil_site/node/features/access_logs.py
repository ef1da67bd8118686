"""The periodic job that delivers the access logs of all processes. One steward in the region runs it at a time."""

from __future__ import annotations

from anvil_site.configuration.options import Options
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseKeeper
from dataplane.tasks.registry import REST_SECONDS, PeriodicJob
from s3gateway.access_logs.delivery import LogDelivery

EVERY_SECONDS = 1.0


def delivery_job(options: Options, delivery: LogDelivery, keeper: LeaseKeeper) -> PeriodicJob:
    async def deliver(_lease: HeldLease) -> None:
        await delivery.deliver_due()

    # Lines become due without a database change, so idle for at most a tenth of the roll interval.
    rest_seconds = min(REST_SECONDS, options.access_log_roll_seconds / 10)
    return keeper.periodic("access-logs", deliver, EVERY_SECONDS, is_due=delivery.is_due, rest_seconds=rest_seconds)
