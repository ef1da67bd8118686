"""Pauses shard repairs and moves on all nodes in this region."""

from __future__ import annotations

from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = (
        "Pause all repairs, drains and rebalancing in this node's region (maintenance mode), within seconds, until "
        "`anvil repair resume`. Objects that lose shards meanwhile stay degraded. The --reason is shown to all "
        "operators."
    )
    modifies_state = True

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.management.cluster_rows import pause_row
        from control.services.repair import repair_pause

        self.show(pause_row(repair_pause.pause(get_deployment().regional.region, origin=self.origin(options))))
