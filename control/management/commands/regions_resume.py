"""Lets a region that was started from a copy call the other regions."""

from __future__ import annotations

from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = (
        "Let this region, which was started from a copy, send requests, replicas and commands to the other regions "
        "and follow their buckets. Run it only if the copy replaces the original. Idempotent."
    )
    modifies_state = True

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.services.topology import regions

        region = get_deployment().regional.region
        self.show({"region": region, "was_paused": regions.resume_calls(region, origin=self.origin(options))})
