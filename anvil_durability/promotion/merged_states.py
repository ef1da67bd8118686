"""Orders the merges of one superseded database, whose copies in other regions show earlier states of it.

A copy may show access that was given and then taken back. It must not be merged after a later state, and a later state
must be compared with it, even where that equals the rows of the promotion again.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime
from typing import Final

from anvil_durability.promotion import comparison
from anvil_durability.promotion.comparison import Change, Row
from anvil_durability.promotion.row_merge import Outcome
from anvil_durability.promotion.subjects import Fate
from control.models import BucketDocument, PromotedRow, Promotion, Relation

_INSTANT: Final = "merged instant"
"""The `PromotedRow.table_name` of the rows whose key is the time of a merged state. They end with the hashes."""
_UNKNOWN: Final = "unknown"
"""The hash of a column that counts as changed on both sides."""


def latest(promotion: Promotion) -> datetime:
    """Return the instant, by the former database's clock, up to which its changes have been merged."""
    instants = PromotedRow.objects.filter(generation=promotion.generation, table_name=_INSTANT)
    return max([promotion.copied_at, *map(datetime.fromisoformat, instants.values_list("key", flat=True))])


def record(promotion: Promotion, as_of: datetime, merged: Iterable[tuple[Change, Outcome]]) -> None:
    """Record a merged state, with those of its changes that a later one may have undone."""
    PromotedRow.objects.create(generation=promotion.generation, table_name=_INSTANT, key=as_of.isoformat(), digests={})
    revised = [
        (change.subject.table, change.key, digests)
        for change, outcome in merged
        if (digests := _revised_hashes(change, outcome)) != change.base
    ]
    comparison.replace_base_rows(promotion.generation, revised)


def _revised_hashes(change: Change, outcome: Outcome) -> Row | None:
    subject = change.subject
    if outcome is Outcome.SAME or subject.is_topology:
        return change.base
    if change.theirs is None:  # A row that can deny must count as new if it comes back.
        can_deny = subject.created is Fate.DENY or subject.model in (BucketDocument, Relation)
        return None if can_deny and outcome is Outcome.APPLIED else change.base
    if change.base is None and (subject.model is not Relation or outcome is not Outcome.APPLIED):
        return None  # Relationships are the only new rows that can give access.
    return (change.base or {}) | dict.fromkeys(change.changed_there, _UNKNOWN)
