"""The state of the embedded database and its mirrors, which the supervisor publishes in `run/database.json`."""

from __future__ import annotations

import dataclasses
import json
from typing import Literal

from anvil_durability.storage_layout import StorageLayout

MirrorState = Literal["current", "building", "behind"]
"""The state of a mirror.

A `current` mirror holds every acknowledged write. A `building` mirror has not completed its first base backup. A mirror
that is `behind` has stopped receiving WAL, and commits do not wait for it.
"""


@dataclasses.dataclass(frozen=True, slots=True)
class MirrorStatus:
    path: str
    """The storage path that holds the mirror."""
    state: MirrorState
    size_bytes: int


@dataclasses.dataclass(frozen=True, slots=True)
class DatabaseStatus:
    path: str
    """The storage path that holds the database."""
    wanted_mirrors: int
    """The target number of mirrors, which is zero if there is only one store or mirroring is disabled."""
    mirrors: tuple[MirrorStatus, ...] = ()
    problems: tuple[str, ...] = ()
    """A message to the operator for each problem, with the affected path and the remedy."""
    notices: tuple[str, ...] = ()
    """Messages about conditions that need a decision but do not reduce redundancy, such as a set-aside database."""
    mirror_needs_bytes: int = 0
    """The free space that a store needs for a mirror, while there are too few."""

    @property
    def current_mirrors(self) -> int:
        return sum(mirror.state == "current" for mirror in self.mirrors)

    def write(self, layout: StorageLayout) -> None:
        """Replace the published status. It is not synced, because it only describes the running node."""
        temporary = layout.database_status.with_suffix(".new")
        temporary.write_text(json.dumps(dataclasses.asdict(self), indent=1))
        temporary.replace(layout.database_status)


def read_database_status(layout: StorageLayout) -> DatabaseStatus | None:
    """Return the published status, or None unless a node with an embedded database runs on `layout`."""
    try:
        document = json.loads(layout.database_status.read_bytes())
    except OSError, ValueError:
        return None
    return DatabaseStatus(
        path=document["path"],
        wanted_mirrors=document["wanted_mirrors"],
        mirrors=tuple(MirrorStatus(**mirror) for mirror in document["mirrors"]),
        problems=tuple(document["problems"]),
        notices=tuple(document["notices"]),
        mirror_needs_bytes=document.get("mirror_needs_bytes", 0),
    )
