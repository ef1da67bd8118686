"""Creates a region. The command is idempotent, so deployment scripts can repeat it."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Create a region (does nothing if it exists)."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--name", required=True, help="the value of REGION on its nodes, e.g. eu-west-1")

    def run(self, **options: Any) -> None:
        from control.management.region_rows import region_row
        from control.services import region_status
        from control.services.topology import regions

        region, _ = regions.ensure(options["name"], origin=self.origin(options))
        self.show(region_row(region_status.describe(region)))
        if advice := regions.missing_node_advice(region.name):
            self.stderr.write(advice)
