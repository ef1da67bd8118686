"""Drains a node by moving its shards to other nodes. The command is idempotent."""

from __future__ import annotations

import os
import time
from argparse import ArgumentParser
from typing import TYPE_CHECKING, Any, Final

from django.core.management.base import CommandError
from django.db import InterfaceError, OperationalError, close_old_connections

from control.management.arguments import add_node, node_of
from control.management.output import EXIT_FAILURE, ControlCommand

if TYPE_CHECKING:
    from control.models import Node

POLL_SECONDS: Final = 10.0


class Command(ControlCommand):
    help = (
        "Drain (decommission) a node: its shards move to other nodes while it keeps serving. Its state is draining "
        "until it has no shards, then drained; then it can be removed."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_node(parser)
        choice = parser.add_mutually_exclusive_group()
        choice.add_argument(
            "--force",
            action="store_true",
            help="even if too few nodes are left: shards without another place stay on it until a node is added",
        )
        choice.add_argument(
            "--cancel",
            action="store_true",
            help="cancel the drain, or take back a removed node; shards return to it by rebalancing",
        )
        parser.add_argument("--wait", action="store_true", help="wait until the node is drained")
        parser.add_argument(
            "--if-scaled-down",
            metavar="STATEFULSET",
            help="in a pod of this Kubernetes StatefulSet, before it stops: drain the node only if the set has become "
            "smaller; with --wait cancel that when it grows again",
        )

    def run(self, **options: Any) -> None:
        from control.management.cluster_rows import node_row
        from control.services import cluster_status
        from control.services.topology import node_lifecycle

        node, origin = node_of(options), self.origin(options)
        if not self._should_drain(options):
            self.stderr.write(f"{options['node']} only restarts: nothing to do.")
            return
        if options["cancel"]:
            node_lifecycle.cancel_drain(node, origin=origin)
        else:
            node_lifecycle.drain(node, force=options["force"], origin=origin)
            while options["wait"] and not self._drain_finished(node, options):
                time.sleep(POLL_SECONDS)
        self.show(node_row(cluster_status.node(node_of(options))))

    def _drain_finished(self, node: Node, options: dict[str, Any]) -> bool:
        """Return whether the drain has finished or been cancelled.

        If the database or the Kubernetes API is unavailable, return False so that the wait continues.
        """
        from control.services import cluster_status
        from control.services.topology import node_lifecycle

        try:
            if not self._should_drain(options):
                node_lifecycle.cancel_drain(node, origin=self.origin(options))
            node.refresh_from_db()
            return cluster_status.node(node).state != "draining"
        except (OperationalError, InterfaceError, CommandError) as error:
            self.stderr.write(f"Still waiting: {error}")
            close_old_connections()
            return False

    def _should_drain(self, options: dict[str, Any]) -> bool:
        """Return whether the node should be drained, taking `--if-scaled-down` into account."""
        from control.services.topology.stateful_sets import is_scaled_down
        from gossip.discovery.kubernetes_api import KubernetesApi, KubernetesApiError

        if options["if_scaled_down"] is None:
            return True
        try:
            return is_scaled_down(KubernetesApi(os.environ), options["if_scaled_down"], options["node"])
        except KubernetesApiError as error:
            raise CommandError(f"Cannot see whether the node is needed: {error}", returncode=EXIT_FAILURE) from error
