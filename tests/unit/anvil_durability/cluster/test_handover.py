"""An impaired primary stops only if a better node can be elected, and not too often."""

from __future__ import annotations

import json
import math
from itertools import chain, repeat
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from anvil_durability.cluster.database.clients import EtcdValue, ServiceError
from anvil_durability.cluster.database.grants import GrantView
from anvil_durability.cluster.database.routing.gate_state import GateState
from anvil_durability.cluster.database.upkeep import handover
from anvil_durability.cluster.database.upkeep.handover import HandoverLimit, has_successor, reason_to_leave
from gossip.health.impairment import Cause, Impairment
from gossip.view import MembershipView, MemberView, load_view


def view_of(impaired: str, suspect: str = "", cause: Cause = Cause.BLOCKED) -> MembershipView:
    """Return a view of the database nodes a, b and c, and the storage node s."""
    members = tuple(
        MemberView(name, "suspect" if name in suspect else "alive", 0, (), "", "", "", 1, 1, 1) for name in "abcs"
    )
    impairments = tuple(Impairment(tuple(each), cause, names=tuple(each)) for each in impaired.split())
    return load_view(MembershipView(members, impairments=impairments, names={name: name for name in "abcs"}).dump())


def keys_of(standbys: str, leader: str = "a") -> GrantView:
    sync = json.dumps({"leader": leader, "sync_standby": standbys, "quorum": standbys.count(",")})
    keys = {"leader": leader, "sync": sync, "config": '{"synchronous_mode_strict": true}'}
    return GrantView({name: EtcdValue(text) for name, text in keys.items()})


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Mock:
    clock = Mock(return_value=100.0)
    monkeypatch.setattr(handover, "time", Mock(monotonic=clock, time=clock))
    return clock


@pytest.mark.parametrize(
    ("impaired", "standbys", "suspect", "expected"),
    [
        ("a", "b,c", "", True),
        ("ab", "b,c", "", True),
        ("ab", "c", "", True),
        ("ab", "b", "", False),
        ("a bc", "b,c", "", False),
        ("a", "b,c", "c", False),
        ("a", "c", "", False),
        ("a", "", "", False),
        ("a c", "b,c", "", False),
        ("as", "c", "", False),
        ("as", "b,c", "", True),
    ],
)
def test_a_handover_needs_an_electable_successor(impaired: str, standbys: str, suspect: str, expected: bool) -> None:
    assert has_successor("a", view_of(impaired, suspect), keys_of(standbys), "abc") == expected


def test_a_fault_that_has_ended_is_no_reason() -> None:
    assert reason_to_leave("a", [Impairment(("a",), Cause.SLOW, is_recovering=True, names=("a",))]) is None


def test_a_fault_that_may_have_to_wait_does_not_hide_a_blocked_link() -> None:
    busy, blocked = Impairment(("a",), Cause.CPU, names=("a",)), Impairment(("a", "b"), Cause.BLOCKED, names=("a", "b"))
    assert reason_to_leave("a", [busy, blocked]) == blocked


def test_a_fault_that_follows_the_primary_moves_it_ever_less_often() -> None:
    limit = HandoverLimit()
    assert [now for now in range(7000) if limit.admit(Cause.DRIVE, now)] == [0, 300, 3300, 6900]
    assert limit.admit(Cause.BLOCKED, 7000)


def test_a_new_primary_stays_at_first_and_returns_as_a_standby_after_the_election(clock: Mock) -> None:
    gate, view = GateState(math.inf, 1), view_of("a", cause=Cause.CPU)
    hosts = Mock(return_value=[SimpleNamespace(name=name) for name in "abc"])
    failover = Mock(last_keys=lambda: keys_of("b,c"), leader_seconds=Mock(side_effect=[5, 60]))
    store = Mock(read=Mock(side_effect=chain([keys_of("b,c"), ServiceError("timed out")], repeat(keys_of("", "b")))))
    primary = handover.PrimaryHandover(hosts, gate, Mock(), store, failover)
    primary.check(view, view.impairments[0])
    assert gate.is_open()
    primary.check(view, view.impairments[0])
    gate.is_suspended = False  # A failed switchover does this.
    assert not gate.is_open()
    assert not primary.resume(has_primary=False)
    clock.return_value += 5
    assert primary.resume(has_primary=False)


def test_a_failing_transfer_leaves_etcd_time_for_writes(clock: Mock) -> None:
    view, voters = view_of("ab"), [SimpleNamespace(id=name, name=name) for name in "abc"]
    client = Mock(leader_id=lambda: "a", known_voters=lambda: voters)
    client.transfer_leadership.side_effect = ServiceError("timed out")
    etcd = handover.EtcdHandover("a", client, Mock(), lambda: keys_of("b,c"))
    for _ in range(30):
        etcd.check(view, view.impairments[0])
        clock.return_value += 1
    assert client.transfer_leadership.call_count == 3


@pytest.mark.parametrize(("impaired", "is_paused"), [("a", True), ("as", False)])
def test_etcd_is_paused_only_if_its_log_cannot_get_through(clock: Mock, impaired: str, is_paused: bool) -> None:
    view, voters = view_of(impaired), [SimpleNamespace(id=name, name=name) for name in "abc"]
    client, program = Mock(leader_id=lambda: "a", known_voters=lambda: voters), Mock()
    handover.EtcdHandover("a", client, program, lambda: keys_of("b,c")).check(view, view.impairments[0])
    assert (program.send.called, client.transfer_leadership.called) == (is_paused, not is_paused)
