"""What the processes of a node tell each other of the cluster."""

from __future__ import annotations

import pytest

from gossip.core.members import Member
from gossip.core.messages import MemberStatus
from gossip.core.metadata import MemberMetadata
from gossip.view import MembershipView, load_view, to_member_view

SAID = MemberMetadata(
    ("/dns4/anvil1/udp/7443/quic-v1",), "eu", "rack1", "0.1.0", stores=2, capacity_bytes=100, free_bytes=60
)


def test_a_view_comes_back_from_its_line_as_it_was() -> None:
    member = to_member_view(Member(bytes(16), SAID, MemberStatus.SUSPECT, 3, 12.0), 1_000_012.5)
    view = MembershipView((member,), "nobody has been reached", ("b" * 26,))
    line = view.dump()
    assert line.count(b"\n") == 1
    assert load_view(line) == view
    assert (view.me.state, view.me.since, view.me.node_id) == ("suspect", 1_000_012.5, "a" * 26)


def test_the_line_of_a_node_before_its_upgrade_is_understood() -> None:
    """A command of the new version asks a node that still runs the old one."""
    assert load_view(b'{"members":[],"waiting":""}\n') == MembershipView(())


@pytest.mark.parametrize("line", [b"", b"{}", b"[]", b'{"members":[{"node_id":"a"}],"waiting":""}', b"\xff"])
def test_other_lines_are_refused(line: bytes) -> None:
    with pytest.raises(ValueError):
        load_view(line)
