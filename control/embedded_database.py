"""The interfaces through which the node's supervisor process reports the status of the embedded database.

The embedded database is the PostgreSQL server that a node runs itself. Its mirrors are copies on other storage paths.
"""

from __future__ import annotations

from collections.abc import Sequence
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
