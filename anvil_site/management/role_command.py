"""The base of the commands that take the database role from a cluster member."""

from __future__ import annotations

import os
import time
from argparse import ArgumentParser
from typing import TYPE_CHECKING, Any

from django.core.management.base import CommandError
from django.db import connections

from anvil_durability.cluster.membership import ClusterError, Member, require_membership
from anvil_durability.storage_layout import StorageLayout
from anvil_site.configuration.option_sources import load_options
from control.management.output import EXIT_FAILURE, ControlCommand

if TYPE_CHECKING:
    from anvil_durability.cluster.database.report import AgentReport
    from control.models import ClusterMember

_POLL_SECONDS = 1.0


class RoleCommand(ControlCommand):
    modifies_state = True
    _layout: StorageLayout
    _members: list[Member]
    _deadline: float

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("name", metavar="NAME", help="the member's name, as in `anvil cluster status`")
        parser.add_argument("--to", metavar="NAME", help="the storage node that takes the role; default: the oldest")
        parser.add_argument(
            "--wait", type=int, default=3600, metavar="SECONDS", help="how long to wait for the result; default: 3600"
        )

    def find_member(self, given: dict[str, Any]) -> ClusterMember:
        """Return the named member. Call this before the other methods."""
        from anvil_durability.node_state.primary_store import find_layout  # noqa: PLC0415
        from control.services.topology import cluster_members, database_roles  # noqa: PLC0415 - needs the models

        self._layout = find_layout(load_options(os.environ).storage_paths)
        self._deadline = time.monotonic() + given["wait"]
        try:
            require_membership(self._layout)
        except ClusterError as error:
            raise CommandError(str(error), returncode=EXIT_FAILURE) from error
        self._members = [Member(row.name, row.address, row.port) for row in cluster_members.active_members()]
        return database_roles.get_member(given["name"])

    def reports(self) -> dict[str, AgentReport]:
        """Return the reports of the members that respond, by name."""
        from anvil_durability.cluster.database.command_access import collect_reports  # noqa: PLC0415 - slow to import

        return {member.name: report for member, report in collect_reports(self._layout, self._members).items()}

    def release_role(self, given: dict[str, Any], reports: dict[str, AgentReport], *, needs_successor: bool) -> None:
        from control.services.topology import database_roles  # noqa: PLC0415 - needs the models

        available = [name for name, report in reports.items() if report.can_host]
        successor = database_roles.release_role(
            given["name"], given["to"], available=available, needs_successor=needs_successor, origin=self.origin(given)
        )
        if successor is not None:
            self.stderr.write(f"The database role of {given['name']} moves to {successor}.", style_func=str)

    def wait_for_handover(self, name: str) -> list[str]:
        """Wait until the database runs without the member, and return the names of the database nodes."""
        connections.close_all()  # A switchover would break them.
        while True:
            reports = self.reports()
            for primary, report in reports.items():
                hosts = [host.name for host in report.hosts]
                running = [host for host in hosts if host in reports and host != primary]
                ready = set(report.voters) & set(report.synchronous) if report.is_strict else set(report.lag_bytes)
                is_settled = ready >= set(running) and (report.is_standalone or len(hosts) > 1)
                if report.is_primary and name not in hosts and is_settled:
                    return hosts
            self.pause(f"The database role of {name} is still moving.")

    def pause(self, unfinished: str) -> None:
        """Sleep briefly, or fail with the sentence `unfinished` when the waiting time is over."""
        if time.monotonic() >= self._deadline:
            raise CommandError(
                f"{unfinished} Leave the node running, check `anvil cluster status`, and repeat the command.",
                returncode=EXIT_FAILURE,
            )
        time.sleep(_POLL_SECONDS)
