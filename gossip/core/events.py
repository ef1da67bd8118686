"""The events that the protocol core reports to its node."""

from __future__ import annotations

from dataclasses import dataclass

from gossip.core.members import Member
from gossip.core.messages import MemberStatus


@dataclass(frozen=True, slots=True)
class MemberChanged:
    """A member joined, or its status or metadata changed."""

    member: Member
    before: MemberStatus | None
    """The previous status, or None if the member was unknown."""


@dataclass(frozen=True, slots=True)
class BroadcastReceived:
    """Another member's broadcast arrived. Duplicates are suppressed while `gossip.core.member_state` retains its ID."""

    payload: bytes


type GossipEvent = MemberChanged | BroadcastReceived
