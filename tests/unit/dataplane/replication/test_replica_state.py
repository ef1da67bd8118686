"""Which updates a replica at a remote needs, and the stored state of a version."""

from __future__ import annotations

import json
from datetime import UTC, datetime, timedelta

import pytest

from dataplane.contracts.buckets import LockMode, Retention
from dataplane.replication.replica_state import (
    Replica,
    ReplicaAttribute,
    ReplicaAttributes,
    ReplicaState,
    ReplicaUpdate,
    plan_updates,
    read_state,
    write_state,
)

NOW = datetime(2026, 1, 1, tzinfo=UTC)
NONE, HELD, LIFTED = ReplicaAttributes(), ReplicaAttributes(legal_hold=True), ReplicaAttributes(legal_hold=False)


def kept(days: float, mode: LockMode = LockMode.GOVERNANCE) -> ReplicaAttributes:
    return ReplicaAttributes(retention=Retention(mode, NOW + timedelta(days=days)))


@pytest.mark.parametrize(
    ("wanted", "sent", "seen", "is_sent"),
    [
        (HELD, NONE, NONE, True),
        (HELD, HELD, HELD, False),
        (HELD, HELD, NONE, True),  # It was lifted at the remote.
        (HELD, HELD, None, False),
        (LIFTED, HELD, HELD, True),
        (LIFTED, HELD, None, True),
        (LIFTED, LIFTED, HELD, False),  # The remote's own hold stays.
        (NONE, NONE, HELD, False),
    ],
)
def test_legal_holds(
    wanted: ReplicaAttributes, sent: ReplicaAttributes, seen: ReplicaAttributes | None, is_sent: bool
) -> None:
    assert plan_updates(wanted, sent, seen, (), NOW) == [ReplicaUpdate(ReplicaAttribute.LEGAL_HOLD)] * is_sent


@pytest.mark.parametrize(
    ("wanted", "seen", "expected", "bypass"),
    [
        (kept(2), kept(1), kept(2), False),
        (kept(2), kept(-1, LockMode.COMPLIANCE), kept(2), False),
        (kept(1, LockMode.COMPLIANCE), kept(2), kept(2, LockMode.COMPLIANCE), True),
        (kept(1), kept(2), None, False),
        (kept(1.000001), kept(1), None, False),  # The remote rounded the date.
        (kept(-1), NONE, None, False),
        (NONE, kept(1), None, False),
    ],
)
def test_a_retention_only_gets_stronger(
    wanted: ReplicaAttributes, seen: ReplicaAttributes, expected: ReplicaAttributes | None, bypass: bool
) -> None:
    found = plan_updates(wanted, seen, seen, (), NOW)
    assert found == (
        [] if expected is None else [ReplicaUpdate(ReplicaAttribute.RETENTION, expected.retention, bypass)]
    )


def test_an_unconfirmed_update_is_undone_if_the_original_changed_back() -> None:
    found = plan_updates(
        LIFTED, LIFTED, None, {ReplicaAttribute.ACL, ReplicaAttribute.TAGS, ReplicaAttribute.LEGAL_HOLD}, NOW
    )
    assert [each.attribute for each in found] == [
        ReplicaAttribute.LEGAL_HOLD,
        ReplicaAttribute.ACL,
        ReplicaAttribute.TAGS,
    ]


def test_the_state_comes_back_as_it_was_stored() -> None:
    sent = ReplicaAttributes(False, kept(1).retention, "public-read", "digest")
    full = Replica(("1", "2"), sent, frozenset((ReplicaAttribute.ACL,)), True, ("A sentence.",))
    state = ReplicaState({"far:b": full, "b": Replica(sent=NONE), "c": Replica()}, True, True, True, "A reason.")
    assert read_state(json.loads(json.dumps(write_state(state))), was_completed=False) == state
    assert read_state(None, was_completed=True).untracked
    assert write_state(read_state(None, was_completed=False)) is None
