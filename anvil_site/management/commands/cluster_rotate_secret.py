"""Replaces the secret of a self-managed cluster while its nodes serve requests."""

from __future__ import annotations

import os
import socket
import time
from argparse import ArgumentParser
from typing import TYPE_CHECKING, Any

from django.core.management.base import CommandError
from django.db import InterfaceError, OperationalError, connections

from anvil_durability.cluster.membership import load_membership
from anvil_site.configuration.option_sources import load_options
from control.management.output import EXIT_FAILURE, ControlCommand

if TYPE_CHECKING:
    from control.models import ClusterMember

POLL_SECONDS = 0.5
_CONNECT_SECONDS = 3.0
_ACTIONS = {"ACCEPT": "accept the new secret", "SWITCH": "sign with the new secret", "REVOKE": "refuse the old secret"}


class Command(ControlCommand):
    help = (
        "Replace CLUSTER_SECRET on the self-managed nodes of all regions without a restart, or resume an unfinished "
        "rotation. Exit 0: all nodes, except for skipped ones, refuse the old secret."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument(
            "--skip",
            action="append",
            default=[],
            metavar="NAME",
            help="do not wait for this stopped node, which gets the secret when it starts; may be repeated",
        )
        parser.add_argument(
            "--wait", type=int, default=600, metavar="SECONDS", help="how long to wait for the result; default: 600"
        )

    def run(self, **given: Any) -> None:
        from anvil_durability.node_state.primary_store import find_layout
        from control.services.topology import secret_rotation

        layout = find_layout(load_options(os.environ).storage_paths)
        if load_membership(layout) is None:
            raise CommandError(
                f"The node on {layout.root} is not in a self-managed cluster. With your own PostgreSQL, follow "
                "docs/security/keys.md.",
                returncode=EXIT_FAILURE,
            )
        if reason := _refusal(secret_rotation.participants(), given["skip"]):
            raise CommandError(f"{reason} Nothing was changed.", returncode=EXIT_FAILURE)
        if secret_rotation.is_unfinished():
            self.stderr.write("Resuming the unfinished rotation.", style_func=str)
        skipped = self._complete(secret_rotation.begin(origin=self.origin(given)), given)
        rotated = [name for name in secret_rotation.participants() if name not in skipped]
        self.show({"rotated": rotated, "skipped": list(skipped)})

    def _complete(self, version: int, given: dict[str, Any]) -> tuple[str, ...]:
        """Drive the rotation to its end, and return the names of the members that were left out."""
        from control.services.topology import secret_rotation

        deadline, reported = time.monotonic() + given["wait"], ""
        while True:
            try:
                progress = secret_rotation.advance(version, given["skip"], origin=self.origin(given))
            except OperationalError, InterfaceError:
                connections.close_all()
                awaited = "the cluster's database"
            else:
                if progress.is_finished:
                    return progress.pending
                names = ", ".join(name for name in progress.pending if name not in given["skip"])
                awaited = f"{names or 'a running node'} to {_ACTIONS[progress.phase.name]}"
            if time.monotonic() >= deadline:
                raise CommandError(
                    f"The rotation is still waiting for {awaited}, so the old secret may still be valid. Check `anvil "
                    "cluster status` and the logs, and repeat the command. Pass --skip NAME for a stopped node.",
                    returncode=EXIT_FAILURE,
                )
            if awaited != reported:
                self.stderr.write(f"Waiting for {awaited}.", style_func=str)
                reported = awaited
            time.sleep(POLL_SECONDS)


def _refusal(members: dict[str, ClusterMember], skipped: list[str]) -> str:
    """Return the reason why the rotation must not proceed, or ""."""
    if outdated := [name for name, member in members.items() if member.secret_version is None]:
        return f"The release of Anvil on {', '.join(outdated)} cannot rotate the secret. Upgrade all nodes first."
    for name in skipped:
        if name not in members:
            return f"--skip names the unknown node {name!r}. The nodes are {', '.join(members)}."
        if _is_listening(members[name]):
            return f"The node {name} is running and could be cut off from the others. Stop it, or do not skip it."
    return ""


def _is_listening(member: ClusterMember) -> bool:
    try:
        socket.create_connection((member.address, member.port), _CONNECT_SECONDS).close()
    except OSError:
        return False
    return True
