"""Renames the region of this node."""

from __future__ import annotations

import contextlib
import os
import time
from argparse import ArgumentParser
from datetime import timedelta
from typing import TYPE_CHECKING, Any

from django.core.management.base import CommandError

from anvil_site.configuration.option_sources import load_options
from control.management.output import EXIT_FAILURE, ControlCommand

if TYPE_CHECKING:
    from anvil_durability.storage_layout import StorageLayout

_POLL_SECONDS = 0.1
_PAUSING_SECONDS = 60.0
"""The time that the nodes get to notice the request, in addition to that for their running requests."""
_RESUMING_SECONDS = 120.0


class Command(ControlCommand):
    help = (
        "Rename the region of this node. All its nodes must run, and pause for some seconds. Clients and options that "
        "have the old name keep working."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--name", required=True, help="the present name")
        parser.add_argument("--to", required=True, metavar="NAME", help="the new name")

    def run(self, **given: Any) -> None:
        from anvil_durability.node_state.primary_store import find_layout
        from control.deployment import get_deployment
        from control.services.lookup import get_region
        from control.services.topology import regions

        options = load_options(os.environ)
        layout, region = find_layout(options.storage_paths), regions.find(given["name"])
        if region is None or region.name != given["to"]:
            get_deployment().regional.require(get_region(given["name"]).name)
            seconds = _PAUSING_SECONDS + options.drain_notice_seconds + options.drain_seconds
            self._rename(layout, timedelta(seconds=seconds), given)
            _await_node(layout, given["to"])
        self.show({"name": given["to"], "former_names": get_region(given["to"]).former_names})

    def _rename(self, layout: StorageLayout, limit: timedelta, given: dict[str, Any]) -> None:
        from django.db import Error

        from control.services import region_renaming

        name, new_name = given["name"], given["to"]
        region_renaming.begin(name, new_name, _running_nodes(layout), limit)
        try:
            self.stderr.write("Waiting for the nodes to finish their requests.", style_func=str)
            while region_renaming.finish(name, new_name, origin=self.origin(given)):
                time.sleep(_POLL_SECONDS)
        except KeyboardInterrupt:
            self.stderr.write("Interrupted. The nodes resume, and `anvil admin regions list` shows the name.")
            raise
        finally:
            with contextlib.suppress(Error):  # The request then expires.
                region_renaming.cancel(name)


def _running_nodes(layout: StorageLayout) -> frozenset[str]:
    from anvil_site.node.processes.running_node import is_node_running, read_running_node
    from control.deployment import get_deployment

    if not is_node_running(layout):
        raise CommandError(f"No node runs on {layout.root}. Start it, and repeat the command.", returncode=EXIT_FAILURE)
    view = get_deployment().members()
    others = [member.node_id for member in view.members if member.is_present] if view is not None else []
    return frozenset([read_running_node(layout).node_id, *others])


def _await_node(layout: StorageLayout, name: str) -> None:
    """Wait for the local node, from which later commands take the name."""
    from anvil_site.node.processes.running_node import read_running_node

    deadline = time.monotonic() + _RESUMING_SECONDS
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError, ValueError):
            if read_running_node(layout).region == name:
                return
        time.sleep(_POLL_SECONDS)
    raise CommandError("The region is renamed, but this node has not resumed. See its log.", returncode=EXIT_FAILURE)
