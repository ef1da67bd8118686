"""Finds removed members that still run. Gossip cannot report them, because it refuses them."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

from anvil_durability.cluster import protocol
from anvil_durability.cluster.membership import ClusterError, Member
from control.services.topology.cluster_members import own_members

_RECENT = timedelta(days=1)
"""The time for which a removed member is contacted. Its address may be reassigned, and a lost one costs a timeout."""
_TIMEOUT_SECONDS = 1.0


def find_running(cluster_id: str) -> list[str]:
    """Return the names of the recently removed members that answer on their enrollment port."""

    def is_running(member: Member) -> bool:
        endpoint = member.address, member.enrollment_port
        try:
            response = protocol.call(endpoint, {"operation": "identify"}, None, _TIMEOUT_SECONDS)
        except ClusterError:
            return False
        return (response.get("cluster_id"), response.get("name")) == (cluster_id, member.name)

    rows = own_members().filter(removed_at__gt=datetime.now(UTC) - _RECENT)
    members = [Member(row.name, row.address, row.port) for row in rows]
    with ThreadPoolExecutor() as pool:
        return [member.name for member, runs in zip(members, pool.map(is_running, members), strict=True) if runs]
