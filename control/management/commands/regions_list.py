"""Lists the regions."""

from __future__ import annotations

from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "List the regions: up, degraded (drives are lost), silent (not seen for three minutes) or no_nodes."

    def run(self, **options: Any) -> None:
        from control.management.region_rows import REGION_COLUMNS, region_row
        from control.services import region_status

        self.list([region_row(region) for region in region_status.describe_all()], columns=REGION_COLUMNS)
