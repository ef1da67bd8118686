"""Lists the nodes of one region or of all regions."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = (
        "List all registered nodes: active, draining, drained or removed; their membership state as seen by this "
        "node; and the data on their stores."
    )

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--region", help="only this region's")

    def run(self, **options: Any) -> None:
        from control.management.cluster_rows import NODE_COLUMNS, node_row
        from control.services import cluster_status
        from control.services.lookup import get_region

        if options["region"] is not None:
            get_region(options["region"])
        self.list([node_row(node) for node in cluster_status.nodes(options["region"])], columns=NODE_COLUMNS)
