"""Brings a deleted region back."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Bring back a region that was retired or given up, with its nodes and drives, so that they can start again."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--name", required=True)

    def run(self, **options: Any) -> None:
        from control.management.region_rows import region_row
        from control.services import region_status
        from control.services.topology import former_regions

        region = former_regions.reinstate(options["name"], origin=self.origin(options))
        self.show(region_row(region_status.describe(region)))
        self.stderr.write(
            "Start its nodes. Then `anvil admin buckets list-unclaimed` on one of them lists its buckets."
        )
