"""Lists the job leases in this node's region, with their holders and expiry times."""

from __future__ import annotations

from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = (
        "List the leases of the region's periodic jobs and the nodes that hold them. json and jsonl include the "
        "progress."
    )

    def run(self, **options: Any) -> None:
        from control.management.task_rows import LEASE_COLUMNS, lease_row
        from control.services.repair.tasks import leases

        self.list([lease_row(lease) for lease in leases()], columns=LEASE_COLUMNS)
