"""The interfaces through which the node's supervisor process reports the status of the embedded database.

The embedded database is the PostgreSQL server that a node runs itself. Its mirrors are copies on other storage paths.
After `anvil cluster init`, several nodes replicate it as the cluster database.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Protocol


class Mirror(Protocol):
    @property
    def path(self) -> str: ...

    @property
    def state(self) -> str:
        """Return `current`, `building` or `behind`."""

    @property
    def size_bytes(self) -> int: ...


class EmbeddedDatabase(Protocol):
    @property
    def path(self) -> str:
        """Return the storage path that holds the database."""

    @property
    def wanted_mirrors(self) -> int: ...

    @property
    def current_mirrors(self) -> int: ...

    @property
    def mirrors(self) -> Sequence[Mirror]: ...

    @property
    def problems(self) -> Sequence[str]:
        """Return a message for each problem that reduces the database's redundancy."""

    @property
    def notices(self) -> Sequence[str]:
        """Return a message for each issue that needs an operator's decision but does not reduce redundancy."""


class DatabaseMember(Protocol):
    @property
    def name(self) -> str: ...

    @property
    def address(self) -> str: ...

    @property
    def role(self) -> str:
        """Return `primary`, `standby`, `starting` or `unreachable`."""

    @property
    def is_synchronous(self) -> bool: ...

    @property
    def lag_bytes(self) -> int | None: ...

    @property
    def is_voter(self) -> bool: ...

    @property
    def is_leaving(self) -> bool: ...


@dataclass(frozen=True, slots=True)
class ClusterDatabase:
    """The replicated database as one node sees it."""

    primary: str | None
    members: Sequence[DatabaseMember]
    is_strict: bool
    """Whether commits wait when no standby is available."""
    tolerated_failures: int
    not_survived: Sequence[str]
    """The failures that a cluster of this size does not survive. They do not count as problems."""
    problems: Sequence[str]
    certificate_expiries: Mapping[str, datetime]
    """The expiry of the `node` and `authority` certificates, if they are readable."""
    copy_stores: Sequence[str] = ()
    """The IDs of the stores that hold a recent copy of the database: the primary, standbys and mirrors."""
    reached: Sequence[str] = ()
    """The names of the database nodes that this node or another one reaches."""

    @property
    def summary(self) -> str:
        if self.primary is None:
            return "The database is unavailable to this node."
        if not (count := self.tolerated_failures):
            return "The failure of one database node can stop the cluster."
        return f"The database tolerates the failure of {count} {'node' if count == 1 else 'nodes'}."
