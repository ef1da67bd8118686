"""Sets up the steward's job that tells other regions which buckets have objects with a public ACL."""

from __future__ import annotations

from typing import Final

from anvil_durability.databases.in_thread import in_thread
from control.global_copy.link import LINK
from control.services.buckets.public_access import report_public_objects
from dataplane.tasks.registry import LONG_IDLE_INTERVAL_SECONDS, PeriodicJob

INTERVAL_SECONDS: Final = 15.0


def public_objects_job(region: str) -> PeriodicJob:
    async def run() -> None:
        if LINK.region is not None:
            await in_thread(report_public_objects, region)

    return PeriodicJob("public-objects", run, INTERVAL_SECONDS, LONG_IDLE_INTERVAL_SECONDS)
