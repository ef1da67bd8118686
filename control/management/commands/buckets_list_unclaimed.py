"""Lists the buckets that this region holds but the global database lacks."""

from __future__ import annotations

from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "List the buckets of this region that the global database does not know, as after its restore."

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.services.buckets import unclaimed_buckets

        regional = get_deployment().regional
        regional.require(regional.region)
        rows = [
            {"id": each.id, "name": each.name, "tenant": each.tenant_name, "created_at": each.created}
            for each in unclaimed_buckets.find(regional.region)
        ]
        self.list(rows, columns=("id", "name", "tenant", "created_at"))
