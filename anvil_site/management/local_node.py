"""Locates the node that runs on this machine's STORAGE_PATH, for commands that query it."""

from __future__ import annotations

import os
import ssl
import urllib.request
from collections.abc import Sequence
from http.client import HTTPResponse
from pathlib import Path

from django.core.management.base import CommandError

from anvil_durability.node_state.primary_store import find_layout, survey_for_command
from anvil_durability.storage_layout import StorageError, StorageLayout
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import load_options
from anvil_site.node.drives.storage_lock import has_supervisor, is_claimed
from anvil_site.node.processes.running_node import RunningNode, read_running_node
from control.management.output import EXIT_FAILURE, EXIT_USAGE


def open_without_proxy(url: str, timeout_seconds: float, *, verify: bool) -> HTTPResponse:
    """Send a GET to a node, ignoring the proxies that the environment names for outbound requests.

    A certificate rarely covers `local_url`, so the health pages there are read without `verify`. They need no secret.
    """
    context = None
    if not verify:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    response: HTTPResponse = opener.open(url, timeout=timeout_seconds)
    return response


def local_layout() -> StorageLayout:
    """Return the layout of the local node's primary store. Raise `CommandError` if it cannot be determined."""
    try:
        return find_layout(load_options(os.environ).storage_paths)
    except InvalidOptions as error:
        raise CommandError(str(error), returncode=EXIT_USAGE) from error
    except StorageError as error:
        raise CommandError(str(error), returncode=EXIT_FAILURE) from error


def require_local_node(layout: StorageLayout | None = None) -> RunningNode:
    """Return the description of the local node. Raise `CommandError` if it is not running."""
    layout = layout or local_layout()
    try:
        return read_running_node(layout)
    except (OSError, ValueError) as error:
        paths = load_options(os.environ).storage_paths
        raise CommandError(_not_running_message(paths, layout, error), returncode=EXIT_FAILURE) from error


def _not_running_message(paths: Sequence[Path], layout: StorageLayout, error: Exception) -> str:
    """Explain whether the node is stopped or still starting, and list its lost stores without using a database."""
    survey = survey_for_command(paths)
    recorded = survey.record.stores if survey.record is not None else ()
    lost = [survey.describe_absence(store_id) for store_id in recorded if survey.path_of(store_id) is None]
    stores = f" These stores are lost: {', '.join(lost)}." if lost else ""
    if is_claimed(survey.paths):
        starting = "The node is starting, or recovering from the loss of a drive; try again in a moment."
        doubt = "" if has_supervisor(survey.paths) else " If only another command runs, start the node."
        return f"{starting}{doubt}{stores}"
    if isinstance(error, FileNotFoundError):
        return f"No node runs on {layout.root}. Start it, or set STORAGE_PATH or ENV_FILE to that of your node.{stores}"
    return f"No node runs on {layout.root}: {error}.{stores}"


def local_url(node: RunningNode | None = None) -> str:
    """Return the local URL of the node's API port. Raise `CommandError` if the node is not running."""
    node = node or require_local_node()
    host, _, port = node.api_address.rpartition(":")
    return f"{node.scheme}://{ {'0.0.0.0': '127.0.0.1', '[::]': '[::1]'}.get(host, host) }:{port}"  # noqa: S104


def client_url() -> str:
    """Return the local node's URL for requests with credentials. With TLS it has a host that the certificate covers."""
    node = require_local_node()
    return node.api_url if node.scheme == "https" else local_url(node)
