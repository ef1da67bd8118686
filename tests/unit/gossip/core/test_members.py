"""The table of members: its ring, its bound, its memory of who is gone."""

from __future__ import annotations

from gossip.core.config import MAX_MEMBERS
from gossip.core.members import Member, MemberTable
from gossip.core.messages import MemberStatus
from gossip.core.metadata import MemberMetadata

HOME = MemberMetadata((), "eu")


def member(number: int, status: MemberStatus = MemberStatus.ALIVE, since: float = 0.0) -> Member:
    return Member(number.to_bytes(16, "big"), HOME, status, 0, since)


def ids(*numbers: int) -> list[bytes]:
    return [number.to_bytes(16, "big") for number in numbers]


def test_the_next_on_the_ring_are_watched_and_suspects_besides() -> None:
    members = MemberTable(*ids(5))
    for number in (1, 2, 3, 6, 7, 8):
        members.put(member(number))
    assert members.watched(3) == ids(6, 7, 8)
    members.put(member(7, MemberStatus.SUSPECT))
    assert members.watched(3) == ids(6, 7, 8, 1)
    members.put(member(6, MemberStatus.DEAD))
    assert members.watched(3) == ids(7, 8, 1, 2)
    assert members.watched(9) == ids(7, 8, 1, 2, 3)


def test_a_full_table_forgets_the_gone_for_the_present_only() -> None:
    members = MemberTable(*ids(0))
    for number in range(1, MAX_MEMBERS):
        assert members.put(member(number, MemberStatus.DEAD if number in (7, 9) else MemberStatus.ALIVE, since=number))
    assert not members.put(member(5000, MemberStatus.DEAD))
    assert members.put(member(5000))
    assert members.get(*ids(7)) is None
    assert members.put(member(5001))
    assert not members.put(member(5002))
    assert members.cluster_size == MAX_MEMBERS


def test_the_gone_are_forgotten_after_their_time() -> None:
    members = MemberTable(*ids(0))
    for each in (member(1, since=1), member(2, MemberStatus.DEAD, since=1), member(3, MemberStatus.LEFT, since=9)):
        members.put(each)
    members.prune_departed(5)
    assert [each.id for each in members] == ids(1, 3)
