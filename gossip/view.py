"""One node's view of the cluster, and the JSON lines in which the node's processes share it."""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Mapping
from dataclasses import dataclass

from gossip.core.members import Member
from gossip.health.impairment import Cause, Impairment
from gossip.identity import format_node_id


@dataclass(frozen=True, slots=True)
class MemberView:
    node_id: str
    state: str
    """The member's status: alive, suspect, dead or left."""
    since: float
    """The Unix time at which this node saw the member enter its current state."""
    addresses: tuple[str, ...]
    """The multiaddrs of the member's cluster port, in order of preference."""
    region: str
    cell: str
    version: str
    stores: int
    capacity_bytes: int
    free_bytes: int

    @property
    def is_present(self) -> bool:
        """Whether the member is alive or only suspected."""
        return self.state in ("alive", "suspect")


@dataclass(frozen=True, slots=True)
class MembershipView:
    members: tuple[MemberView, ...]
    """The members, with this node first and the rest sorted by ID."""
    waiting: str = ""
    """The reason why the node must not serve yet, or "" if it may."""
    apart: tuple[str, ...] = ()
    """The IDs of cluster nodes that are known by other means to be alive, but that this node cannot reach."""
    removed: tuple[str, ...] = ()
    """The IDs of the nodes that were removed from the cluster, and whose requests must be refused."""
    impairments: tuple[Impairment, ...] = ()
    """The impaired machines and links of this node's region."""
    names: Mapping[str, str] = dataclasses.field(default_factory=dict)
    """The names of the members by ID, as far as they are known."""

    @property
    def me(self) -> MemberView:
        return self.members[0]

    def dump(self) -> bytes:
        """Serialize the view as one line of JSON."""
        return json.dumps(dataclasses.asdict(self), separators=(",", ":")).encode() + b"\n"


def load_view(line: bytes) -> MembershipView:
    """Parse a line written by `MembershipView.dump`. Raises `ValueError` if it is invalid."""
    try:
        document = json.loads(line)
        members = [MemberView(**{**each, "addresses": tuple(each["addresses"])}) for each in document["members"]]
        # A node that still runs an older release omits these.
        apart, removed = (tuple(document.get(name, ())) for name in ("apart", "removed"))
        impairments = tuple(
            Impairment(
                tuple(each["nodes"]),
                Cause(each["cause"]),
                each["is_recovering"],
                each["is_accepted"],
                tuple(each["names"]),
                each.get("is_hung", False),
            )
            for each in document.get("impairments", ())
        )
        return MembershipView(
            tuple(members), document["waiting"], apart, removed, impairments, document.get("names", {})
        )
    except (KeyError, TypeError) as error:
        raise ValueError(f"a view of a cluster of another version: {error!r}") from error


def to_member_view(member: Member, since: float) -> MemberView:
    """Convert a member to a `MemberView`.

    `since` is the Unix time of its last status change. `Member.since` cannot be used, because every update resets it.
    """
    metadata = member.metadata
    return MemberView(
        format_node_id(member.id),
        member.status.name.lower(),
        since,
        metadata.addresses,
        metadata.region,
        metadata.cell,
        metadata.version,
        metadata.stores,
        metadata.capacity_bytes,
        metadata.free_bytes,
    )
