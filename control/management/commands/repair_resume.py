"""Resumes shard repairs and moves."""

from __future__ import annotations

from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Resume repairs, drains and rebalancing after `anvil repair pause`. Idempotent."
    modifies_state = True

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.management.cluster_rows import pause_row
        from control.services.repair import repair_pause

        region = get_deployment().regional.region
        repair_pause.resume(region, origin=self.origin(options))
        self.show(pause_row(repair_pause.current(region)))
