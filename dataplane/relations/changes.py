"""The types and text encoding of the ordered relationship changes delivered to watchers."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from dataplane.errors import Conflict
from dataplane.relations.api_types import RelationshipUpdate, UpdateKind
from dataplane.relations.relationship import parse_relationship

RETENTION: Final = timedelta(days=1)
"""The time for which changes are retained so that watchers can resume. It matches SpiceDB's default."""

_SIGNS: Final = {UpdateKind.DELETE: "-"}
_TOUCH_SIGN: Final = "+"


class ChangesExpired(Conflict):
    """Some changes after the requested position are no longer available."""

    def __init__(self, reason: str) -> None:
        super().__init__(
            f"Changes after this token are missing: {reason}. Read the relationships again and watch from the token of "
            "that reply"
        )


class SnapshotNotKept(Conflict):
    def __init__(self) -> None:
        super().__init__(
            "at_exact_snapshot is not served, since past states of relationships are not kept: ask with "
            "at_least_as_fresh and the same token, and the answer reflects everything up to it and what came after"
        )


@dataclass(frozen=True, slots=True)
class ChangeLogPosition:
    """A position in a tenant's change log. A client that is current as of this position needs only later changes."""

    epoch: str
    """The database epoch, which changes after a restore or failover."""
    number: int
    """The ID of the last change."""
    since: datetime
    """The earliest time of any later change, except those from transactions that were already open."""


@dataclass(frozen=True, slots=True)
class RelationChange:
    """The changes made by one transaction, or a part of them if the transaction was large."""

    id: int
    created: datetime
    tenant_id: int
    updates: Sequence[RelationshipUpdate]
    """The updates: TOUCH for written relationships and DELETE for deleted ones."""
    of_schema: bool = False

    @property
    def bucket_id(self) -> int:
        """The tenant ID, under the name that `ChangeFeed` uses to route changes to watches."""
        return self.tenant_id

    @property
    def key(self) -> str:
        return ""


def write_updates(updates: Iterable[RelationshipUpdate]) -> str:
    """Serialize updates, one per line."""
    return "\n".join(f"{_SIGNS.get(update.change, _TOUCH_SIGN)}{update.relationship}" for update in updates)


def read_updates(text: str) -> list[RelationshipUpdate]:
    return [
        RelationshipUpdate(
            UpdateKind.TOUCH if line[0] == _TOUCH_SIGN else UpdateKind.DELETE, parse_relationship(line[1:])
        )
        for line in text.split("\n")
        if line
    ]
