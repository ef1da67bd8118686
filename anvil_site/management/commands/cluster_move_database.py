"""Moves the database role of a cluster member to a storage node. The command is idempotent."""

from __future__ import annotations

from typing import Any

from anvil_site.management.role_command import RoleCommand


class Command(RoleCommand):
    help = "Move a node's copy of the cluster's database to a storage node. The node stays and keeps its shards."

    def run(self, **given: Any) -> None:
        member = self.find_member(given)
        self.release_role(given, self.reports(), needs_successor=True)
        self.show({"name": member.name, "database_nodes": self.wait_for_handover(member.name)})
