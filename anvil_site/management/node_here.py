"""The node that runs on this machine's STORAGE_PATH, for commands that ask it."""

from __future__ import annotations

import os

from django.core.management.base import CommandError

from anvil_site.configuration.option_rows import BadOptions
from anvil_site.configuration.option_sources import load_options
from anvil_site.node.processes.running_node import RunningNode, read_running_node
from anvil_site.node.state.primary_store import find_layout
from control.management.output import FAILED, USAGE


def node_here() -> RunningNode:
    """Raises `CommandError` where none runs."""
    try:
        layout = find_layout(load_options(os.environ).storage_paths)
    except BadOptions as error:
        raise CommandError(str(error), returncode=USAGE) from error
    try:
        return read_running_node(layout)
    except FileNotFoundError:
        raise CommandError(
            f"No node runs on {layout.root}. Start it, or set STORAGE_PATH or ENV_FILE to that of your node.",
            returncode=FAILED,
        ) from None
    except (OSError, ValueError) as error:
        raise CommandError(f"No node runs on {layout.root}: {error}", returncode=FAILED) from error


def local_url() -> str:
    """Where the node here answers S3 and health checks, from this machine. Raises `CommandError` where none runs."""
    host, _, port = node_here().api_address.rpartition(":")
    return f"http://{ {'0.0.0.0': '127.0.0.1', '[::]': '[::1]'}.get(host, host) }:{port}"  # noqa: S104
