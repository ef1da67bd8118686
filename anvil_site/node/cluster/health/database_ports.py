"""Tells the probes which database nodes this node's database agent does not reach.

A firewall may pass the cluster port and block that of the database. The probes then try that port too.
"""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Iterator

from anvil_durability.cluster.database.status import read_cluster_database_status
from anvil_durability.cluster.membership import Member
from anvil_durability.storage_layout import StorageLayout
from dataplane.contracts.storage import Peer
from dataplane.runtime.periodic_thread import PeriodicThread, RunOutcome

logger = logging.getLogger("anvil_site.node.cluster.health.database_ports")

_INTERVAL_SECONDS = 1.0


class DatabasePorts:
    def __init__(self, layout: StorageLayout | None) -> None:
        """`layout` is the primary store of a member of a self-managed cluster."""
        self._layout = layout
        self._unreachable: set[str] = set()

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Follow the agent's status in a thread, because its drive may hang."""
        message = "Cannot read the status of the database"
        thread = PeriodicThread(
            "database-ports",
            self._read,
            _INTERVAL_SECONDS,
            logger=logger,
            failure_message=message,
            count=lambda *_: None,
        )
        with contextlib.ExitStack() as stack:
            if self._layout is not None:
                thread.start()
                stack.callback(thread.stop)
            yield

    def doubtful(self, name: str, peer: Peer) -> list[tuple[str, int]]:
        """Return the addresses of the named peer's database if the agent does not reach it, and otherwise none."""
        addresses = peer.addresses if name in self._unreachable else ()
        return [(host, Member(name, host, port).postgres_port) for host, port in addresses]

    def _read(self) -> RunOutcome:
        status = self._layout and read_cluster_database_status(self._layout)
        self._unreachable = {each.name for each in status.members if each.role == "unreachable"} if status else set()
        return RunOutcome.SKIPPED
