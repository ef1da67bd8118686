"""Restarts the database's servers one after the other when the cluster needs a higher connection limit.

The standbys go first, because a standby stops replaying the WAL of a primary that has a higher limit than its own.
A damaged primary restarts too, which makes it a standby that can replace its copy.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path

from anvil_durability.cluster.database.report import AgentReport, is_dispensable
from anvil_durability.cluster.membership import Member

_SETTLE_SECONDS = 10.0
"""The time for which a node must be next. It exceeds the age that the reports of the other nodes can have."""


def connection_limit(data: Path) -> int:
    """Return the `max_connections` with which Patroni last started the server, or 0. Raises OSError."""
    try:
        found = re.search(rb"--max_connections=(\d+)", (data / "postmaster.opts").read_bytes())
    except FileNotFoundError:
        return 0
    return int(found[1]) if found else 0


def next_to_restart(reports: Mapping[Member, AgentReport], primary: AgentReport) -> Member | None:
    """Return the node that should restart its server now. A primary hands its role over when it does."""
    hosts = {host: reports[host] for host in primary.hosts if host in reports}
    standbys = {host: report for host, report in hosts.items() if not report.is_primary}
    for host, report in standbys.items():
        if host.name in primary.lag_bytes and 0 < report.connection_limit < primary.connection_limit:
            return host  # It has stopped replaying, so it must not wait for the others.
    if primary.is_damaged:
        return next((host for host in hosts if host not in standbys and _has_successor(host, hosts, primary)), None)
    if sum(host.name in primary.synchronous for host in standbys) < len(primary.hosts) - 1:
        return None
    if not all(report.connection_limit for report in hosts.values()):
        return None  # Version 0.3 neither reports its limit nor restarts.
    waiting = [host for host, report in hosts.items() if report.connection_limit < primary.wanted_connections]
    return min(waiting, key=lambda host: host not in standbys, default=None)


def _has_successor(node: Member, hosts: Mapping[Member, AgentReport], primary: AgentReport) -> bool:
    """Return whether an intact standby can take over from the damaged primary `node`.

    The primary must not wait for a running node that needs a new copy, because it cannot deliver one.
    """
    if is_dispensable(node, hosts, primary):
        return True
    others = [host for host, report in hosts.items() if host != node and not report.is_damaged]
    electable = sum(host.name in primary.synchronous and host.name in primary.voters for host in others)
    return primary.is_strict and len(others) == len(primary.hosts) - 1 and electable >= max(1, len(primary.hosts) // 2)


class RestartTurn:
    def __init__(self, node: Member) -> None:
        self._node = node
        self._next_since: float | None = None

    def is_due(self, reports: Mapping[Member, AgentReport], primary: AgentReport | None, now: float) -> bool:
        """Return True once when this node has been the next to restart for long enough."""
        if primary is None or next_to_restart(reports, primary) != self._node:
            self._next_since = None
        elif self._next_since is None:
            self._next_since = now
        elif now - self._next_since >= _SETTLE_SECONDS:
            self._next_since = None
            return True
        return False
