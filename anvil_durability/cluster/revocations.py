"""The node's copy of the list of removed members, which its services consult without the database.

The tunnel compares names, and etcd gets a CRL. Patroni supports none, so changes through its API need a password that
never leaves the node. The list does not stop somebody who has the authority's key or the cluster secret.
"""

from __future__ import annotations

import dataclasses
import hashlib
import json
from collections.abc import Collection, Mapping

from anvil_durability.cluster.membership import ClusterFiles
from anvil_durability.durable_files import write_private

_FORMAT = 1
_NAME_DIGITS = 32


def guest_name(cluster: str, name: str) -> str:
    """Return the name in the certificate of another cluster's member. It is short enough for one, and no DNS label."""
    return f"{cluster}:{hashlib.sha256(name.encode()).hexdigest()[:_NAME_DIGITS]}"


def is_guest_name(name: str) -> bool:
    return ":" in name


@dataclasses.dataclass(frozen=True, slots=True)
class RemovedMember:
    node_id: str
    serials: list[str]
    """The hexadecimal serial numbers of the member's last certificates."""
    address: str = ""
    port: int = 0
    public_key: str = ""
    """The key's fingerprint. With the address and port, it restores the member's row in a recovered database."""


@dataclasses.dataclass(frozen=True, slots=True)
class Revocations:
    removed: Mapping[str, RemovedMember] = dataclasses.field(default_factory=dict)
    """The removed members by name."""
    member_keys: list[str] = dataclasses.field(default_factory=list)
    """The key fingerprints of the other members, whose open connections outlive a replaced authority."""
    guest_clusters: list[str] = dataclasses.field(default_factory=list)
    """The clusters whose members may use this one's global database."""

    @classmethod
    def load(cls, files: ClusterFiles) -> Revocations:
        """Read the list. One that cannot be parsed is empty until the member agent rewrites it. Raises OSError."""
        try:
            found = json.loads(files.revocations.read_bytes())
            if found["format"] != _FORMAT:
                return cls()
            removed = {name: RemovedMember(**each) for name, each in found["removed"].items()}
            return cls(removed, found["member_keys"], found.get("guest_clusters", []))
        except FileNotFoundError, ValueError, KeyError, TypeError, AttributeError:
            return cls()

    def save(self, files: ClusterFiles) -> None:
        """Write the list if it has changed. Raises OSError."""
        if self != self.load(files):
            document = {"format": _FORMAT, **dataclasses.asdict(self)}
            write_private(files.revocations, json.dumps(document, indent=1).encode() + b"\n")

    def without(self, names: Collection[str]) -> Revocations:
        return dataclasses.replace(
            self, removed={name: each for name, each in self.removed.items() if name not in names}
        )

    def admits(self, name: str) -> bool:
        """Return whether the name in a trusted certificate is that of a member, or of a guest whose region exists."""
        cluster = name.partition(":")[0]
        return name not in self.removed and (not is_guest_name(name) or cluster in self.guest_clusters)

    @property
    def node_ids(self) -> frozenset[str]:
        return frozenset(each.node_id for each in self.removed.values() if each.node_id)

    @property
    def serials(self) -> frozenset[int]:
        return frozenset(int(serial, 16) for each in self.removed.values() for serial in each.serials)
