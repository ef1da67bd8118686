"""Shows a node's state, its stores and the amount of data on them."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_node, node_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Show a node: its state, its stores, and how much is left to move while it is drained."

    def arguments(self, parser: ArgumentParser) -> None:
        add_node(parser)

    def run(self, **options: Any) -> None:
        from control.management.cluster_rows import node_row
        from control.services import cluster_status

        self.show(node_row(cluster_status.node(node_of(options))))
