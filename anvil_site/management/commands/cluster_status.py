"""Shows the cluster's members as the local node sees them, repair and rebalancing progress, and any problems."""

from __future__ import annotations

import os
import socket
import sys
import time
from datetime import UTC, datetime
from typing import Any
from urllib.parse import urlsplit

from django.core.management.base import CommandError
from django.db import DatabaseError, InterfaceError

from anvil_site import __version__
from anvil_site.configuration.option_sources import load_options
from anvil_site.management.local_node import local_url, require_local_node
from anvil_site.node.cluster.membership_feed import feed_path, fetch_view
from anvil_site.node.database_access import (
    configure_django_databases,
    install_deployment,
    open_databases,
    urls_by_alias,
)
from anvil_site.node.processes.running_node import RunningNode
from anvil_site.observability.process_statistics import age_seconds
from control.management.output import EXIT_FAILURE, ControlCommand, printable
from control.sizes import in_units
from gossip.view import MembershipView, MemberView

COLUMNS = ("node", "state", "since", "address", "region", "cell", "stores", "free", "version")
DATABASE_COLUMNS = ("database", "path", "state", "size")
_TIMEOUT_SECONDS = 10.0
"""The timeout for querying the node. A node that has just started contacts its peers before it responds."""


class Command(ControlCommand):
    help = (
        "Show the members of the cluster as seen by the node on STORAGE_PATH, itself first: alive, suspect (not "
        "answering), dead or left (both for a day). A single node is its only member. Then the number of degraded "
        "objects and of those without redundancy left, the progress of repairs and rebalancing, the embedded database "
        "and its mirrors, and problems such as lost stores. Exit 0: healthy; 1: there are problems, or no node answers."
    )

    def run(self, **options: Any) -> None:
        node = require_local_node()
        view = _view(node)
        document = _document()
        members = view.members if view is not None else (_single_member(node, document),)
        if options["format"] == "table":
            self.list([_line(member) for member in members], columns=COLUMNS)
            self._write_details(document)
        else:
            self.show({"members": [_row(member) for member in members], **document})
        waiting = view.waiting if view is not None else ""
        if waiting:
            self.stderr.write(f"The node is not ready: {waiting}")
        if waiting or not document["well"]:
            sys.exit(EXIT_FAILURE)

    def _write_details(self, document: dict[str, Any]) -> None:
        if "healing" in document:
            self.stdout.write("")
            stores = {
                f"stores {'lost' if state == 'away' else state}": numbers
                for state, numbers in document["stores"].items()
            }
            self.show({**document["redundancy"], **document["healing"], **stores})
        notices = []
        if (database := document["database"]) is not None:
            self.stdout.write("")
            self.list(_database_lines(database), columns=DATABASE_COLUMNS)
            notices = [f"Notice: {notice}" for notice in database["notices"]]
        if sentences := [*notices, *document["troubles"]]:
            self.stdout.write("\n" + "\n".join(map(printable, sentences)))


def _document() -> dict[str, Any]:
    """Return the cluster status from the databases, or a report of the outage if they are unreachable."""
    from control.deployment import get_deployment
    from control.management.cluster_rows import cluster_document
    from control.management.store_rows import database_row
    from control.services import cluster_status

    given = open_databases(load_options(os.environ), may_create=False)
    configure_django_databases(urls_by_alias(given))
    install_deployment(given)
    try:
        return cluster_document(cluster_status.status())
    except (DatabaseError, InterfaceError) as error:
        reason = " ".join(str(error).split())
        database = get_deployment().database()
        problems = [f"The state of repairs is unknown: the database is unreachable: {reason}"]
        problems += database.problems if database is not None else ()
        return {"well": False, "troubles": problems, "database": database_row(database)}


def _database_lines(database: dict[str, Any]) -> list[dict[str, Any]]:
    wanted = database["wanted_mirrors"]
    state = f"{database['current_mirrors']} of {wanted} mirrors current" if wanted else "not mirrored"
    return [
        {"database": "primary", "path": database["path"], "state": state, "size": None},
        *({**mirror, "database": "mirror", "size": in_units(mirror["size_bytes"])} for mirror in database["mirrors"]),
    ]


def _single_member(node: RunningNode, document: dict[str, Any]) -> MemberView:
    """Describe a node that runs alone as gossip would. Its space is zero while the database is unreachable."""
    row: dict[str, Any] = next((each for each in document.get("nodes", ()) if each["node_id"] == node.node_id), {})
    unavailable = document.get("stores", {}).get("away", ())
    return MemberView(
        node_id=node.node_id,
        state="alive",
        since=row["started_at"].timestamp() if row else time.time() - age_seconds(node.pid),
        addresses=(),
        region=node.region,
        cell=row.get("cell") or "",
        version=row.get("version", __version__),
        stores=sum(store.number not in unavailable for store in node.stores),
        capacity_bytes=row.get("capacity_bytes", 0),
        free_bytes=row.get("free_bytes", 0),
    )


def _row(member: MemberView) -> dict[str, Any]:
    return {
        "node_id": member.node_id,
        "state": member.state,
        "since": datetime.fromtimestamp(member.since, UTC),
        "addresses": member.addresses,
        "region": member.region,
        "cell": member.cell,
        "stores": member.stores,
        "capacity_bytes": member.capacity_bytes,
        "free_bytes": member.free_bytes,
        "version": member.version,
    }


def _line(member: MemberView) -> dict[str, Any]:
    row = _row(member)
    free = f"{in_units(member.free_bytes)} of {in_units(member.capacity_bytes)}"
    return {
        **row,
        "node": member.node_id,
        "address": next(iter(member.addresses), None),
        "cell": member.cell or None,
        "free": free if member.capacity_bytes else "unknown",
    }


def _view(node: RunningNode) -> MembershipView | None:
    """Return the members as the node sees them, or None if it runs alone. Raise `CommandError` if it is down."""
    if not node.cluster_addresses:
        _require_listening()
        return None
    try:
        return fetch_view(feed_path(node.socket_dir), _TIMEOUT_SECONDS)
    except (OSError, ValueError) as error:
        raise CommandError(f"The node's steward does not answer: {error}", returncode=EXIT_FAILURE) from error


def _require_listening() -> None:
    """Raise `CommandError` unless the node accepts connections. A killed node leaves a stale description behind."""
    url = urlsplit(local_url())
    try:
        socket.create_connection((url.hostname, url.port or 0), _TIMEOUT_SECONDS).close()
    except OSError as error:
        raise CommandError(
            f"The node does not answer at {url.netloc}: {error.strerror or error}. Start it with `anvil serve`.",
            returncode=EXIT_FAILURE,
        ) from error
