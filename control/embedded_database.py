"""The interfaces for the status of the embedded database and its mirrors, which the node's supervisor provides."""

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
        """Return sentences about what reduces the database's redundancy."""

    @property
    def notices(self) -> Sequence[str]:
        """Return sentences about what needs a decision but reduces no redundancy."""
