"""The status of the cluster's database, which the database agent of every node publishes in a file."""

from __future__ import annotations

import dataclasses
import json
import time
from pathlib import Path
from typing import Literal

from anvil_durability.storage_layout import StorageLayout

_STALE_SECONDS = 30.0

MemberRole = Literal["primary", "standby", "starting", "unreachable"]


@dataclasses.dataclass(frozen=True, slots=True)
class DatabaseMemberStatus:
    name: str
    address: str
    role: MemberRole
    """A member is `starting` while it responds but is neither the primary nor streaming from it."""
    is_synchronous: bool = False
    """Whether this standby can confirm commits. A commit waits for enough of these standbys, not for all."""
    lag_bytes: int | None = None
    """The amount of WAL that a standby has not yet flushed, or None for other roles."""
    is_voter: bool = False
    """Whether the member votes in etcd."""
    is_leaving: bool = False
    """Whether the member is handing its role to another node."""


@dataclasses.dataclass(frozen=True, slots=True)
class ClusterDatabaseStatus:
    primary: str | None
    """The name of the primary, or None if this node reaches none."""
    members: tuple[DatabaseMemberStatus, ...]
    is_strict: bool = False
    """Whether commits wait when no standby is available."""
    tolerated_failures: int = 0
    """The number of further database nodes, whichever they are, that may fail without a lasting outage."""
    not_survived: tuple[str, ...] = ()
    """Sentences about the failures that a cluster of this size does not survive."""
    problems: tuple[str, ...] = ()
    """Sentences about current faults."""
    copy_stores: tuple[str, ...] = ()
    """The IDs of the stores that hold a recent copy of the database: the primary, standbys and mirrors."""
    reached: tuple[str, ...] = ()
    """The names of the database nodes that this node or another one reaches."""

    @property
    def standbys(self) -> tuple[DatabaseMemberStatus, ...]:
        return tuple(member for member in self.members if member.role == "standby")

    def write(self, layout: StorageLayout) -> None:
        """Replace the status file. Raises OSError."""
        temporary = status_path(layout).with_suffix(".new")
        temporary.write_text(json.dumps(dataclasses.asdict(self)))
        temporary.replace(status_path(layout))


def status_path(layout: StorageLayout) -> Path:
    return layout.run / "cluster-database.json"


def read_cluster_database_status(layout: StorageLayout) -> ClusterDatabaseStatus | None:
    """Return the status, or None if the node is stopped or is not a member of a self-managed cluster.

    This reads one small file, and needs neither the network nor a primary.
    """
    try:
        age_seconds = time.time() - status_path(layout).stat().st_mtime
        found = json.loads(status_path(layout).read_bytes())
    except OSError, ValueError:
        return None
    if age_seconds > _STALE_SECONDS:
        problem = f"The database agent of this node has not reported for {age_seconds:.0f} s. See the node's log."
        return ClusterDatabaseStatus(None, (), problems=(problem,))
    return ClusterDatabaseStatus(
        found["primary"],
        tuple(DatabaseMemberStatus(**member) for member in found["members"]),
        found["is_strict"],
        found["tolerated_failures"],
        tuple(found["not_survived"]),
        tuple(found["problems"]),
        tuple(found.get("copy_stores", ())),
        tuple(found.get("reached", ())),
    )
