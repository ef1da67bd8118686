"""The messages of the membership protocol, which `gossip.core.codec` encodes.

Messages do not identify their sender, because the transport has already authenticated it.
"""

from __future__ import annotations

import enum
from dataclasses import dataclass

from gossip.core.metadata import MemberMetadata

type NodeId = bytes
"""A node's identifier: `NODE_ID_BYTES` bytes of the hash of its public key."""

NODE_ID_BYTES = 16


class MemberStatus(enum.IntEnum):
    """The status of a member. For the same incarnation, the higher value takes precedence."""

    ALIVE = 0
    SUSPECT = 1
    DEAD = 2
    LEFT = 3

    @property
    def gone(self) -> bool:
        return self >= MemberStatus.DEAD


@dataclass(frozen=True, slots=True)
class Ping:
    number: int
    """The sequence number, which the response repeats."""


@dataclass(frozen=True, slots=True)
class PingRequest:
    """A request that a third member ping `target`, in case only the direct network path is broken."""

    number: int
    target: NodeId


@dataclass(frozen=True, slots=True)
class Ack:
    number: int


@dataclass(frozen=True, slots=True)
class Nack:
    """A helper's report that the target did not respond. It shows that the requester's own network works."""

    number: int


@dataclass(frozen=True, slots=True)
class Gossip:
    """A message that only carries updates."""


type Message = Ping | PingRequest | Ack | Nack | Gossip


@dataclass(frozen=True, slots=True)
class AliveUpdate:
    """A member's announcement that it is alive. Only the member itself raises its incarnation."""

    member: NodeId
    incarnation: int
    metadata: MemberMetadata


@dataclass(frozen=True, slots=True)
class Accusation:
    """A claim by `accuser` that a member is suspected, is dead or has left. For LEFT, the accuser is the member."""

    status: MemberStatus
    member: NodeId
    incarnation: int
    accuser: NodeId


@dataclass(frozen=True, slots=True)
class Broadcast:
    """An application payload to be delivered once to every member."""

    id: bytes
    payload: bytes


type GossipUpdate = AliveUpdate | Accusation | Broadcast


@dataclass(frozen=True, slots=True)
class MemberState:
    """One node's view of a member, as sent in a state exchange."""

    member: NodeId
    status: MemberStatus
    incarnation: int
    gone_seconds: int
    """The time since the member died or left, or 0 if it is present. A duration avoids comparing clocks."""
    metadata: MemberMetadata
