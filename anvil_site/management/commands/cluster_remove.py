"""Removes a running or lost member from a cluster that manages its own database. The command is idempotent."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from anvil_site.management.role_command import RoleCommand


class Command(RoleCommand):
    help = (
        "Remove a node from the cluster. A running node first hands over its database role and its shards. A node that "
        "does not respond is treated as lost: it is removed at once, and its shards are rebuilt in the background."
    )

    def arguments(self, parser: ArgumentParser) -> None:
        super().arguments(parser)
        parser.add_argument("--force", action="store_true", help="drain a running node even if too few nodes are left")

    def run(self, **given: Any) -> None:
        from django.db import transaction

        from control.models import Node
        from control.services import cluster_status
        from control.services.topology import cluster_members, node_lifecycle

        member, origin, reports = self.find_member(given), self.origin(given), self.reports()
        is_running = member.name in reports
        # Only the standby of a cluster that has never had three database nodes can leave without a successor.
        can_shrink = any(report.voters == [name] and name != member.name for name, report in reports.items())
        nodes = Node.objects.select_related("region", "cell").filter(node_id=member.node_id)
        with transaction.atomic():
            if (node := nodes.first()) is not None:
                node_lifecycle.drain(node, force=given["force"] or not is_running, origin=origin)
            self.release_role(given, reports, needs_successor=is_running and not can_shrink)
            if not is_running or node is None:
                cluster_members.remove_member(member.name, origin=origin)
        hosts = self.wait_for_handover(member.name)
        while is_running and node is not None and cluster_status.node(nodes.get()).state == "draining":
            self.pause(f"The shards of {member.name} are still moving.")
        is_rebuilding = node is not None and cluster_status.node(nodes.get()).state == "draining"
        if node is not None and not is_rebuilding:
            node_lifecycle.remove(node, origin=origin)
        self.show({"name": member.name, "shards": "rebuilding" if is_rebuilding else "moved", "database_nodes": hosts})
        if is_rebuilding:
            advice = (
                "Repeat the command when `anvil cluster status` shows the node as drained, to take it off the list."
            )
            self.stderr.write(advice, style_func=str)
        elif is_running:
            self.stderr.write(f"Stop the node {member.name} now.", style_func=str)
