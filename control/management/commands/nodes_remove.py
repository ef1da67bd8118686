"""Removes a drained node. The command is idempotent."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_node, node_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = (
        "Remove a drained node from the cluster: it refuses to start again. Fails while it still has shards. Stop "
        "its process afterwards, if it still runs."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_node(parser)

    def run(self, **options: Any) -> None:
        from control.management.cluster_rows import node_row
        from control.services import cluster_status
        from control.services.topology import node_lifecycle

        removed = node_lifecycle.remove(node_of(options), origin=self.origin(options))
        self.show(node_row(cluster_status.node(removed)))
