"""Reads and writes the membership record, which makes a node part of a cluster that manages its own database.

The record is `cluster/membership.json` in the primary store, next to the node's certificates. It holds what the node
must know before it can reach the database.
"""

from __future__ import annotations

import dataclasses
import enum
import hashlib
import json
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from anvil_durability.durable_files import make_private_directory, write_private
from anvil_durability.storage_layout import StorageError, StorageLayout

FORMAT = "2 (for etcd 3.5 or later)"
"""Format 1 has the same fields. The releases that know only that one would damage a newer etcd, and refuse this."""
_REGION_FIELDS = ("is_guest", "guest_count", "promotion")
"""The fields that are written only when they are set, because the last release cannot read them."""
JOIN_COMMAND = "anvil cluster join"
PORT_COUNT = 6
"""The number of consecutive ports that a member uses, starting with its cluster port."""


class ClusterError(Exception):
    """A cluster operation was refused or has failed. The message gives the reason and the remedy."""


class Role(enum.StrEnum):
    DATABASE = "database"
    """The node runs etcd, Patroni and PostgreSQL, and also stores shards."""
    STORAGE = "storage"


@dataclasses.dataclass(frozen=True, slots=True)
class Member:
    name: str
    """A DNS label that is never reused in the cluster. It is also the member's name in etcd and Patroni."""
    address: str
    """The IP address or DNS name at which the other members reach this one."""
    port: int
    """The cluster port, for gossip and shards. The other ports follow it."""

    @classmethod
    def all_of(cls, described: Iterable[Mapping[str, Any]]) -> tuple[Member, ...]:
        """Return the members that a message or a file describes."""
        return tuple(cls(each["name"], each["address"], each["port"]) for each in described)

    @property
    def enrollment_port(self) -> int:
        return self.port + 1

    @property
    def postgres_port(self) -> int:
        return self.port + 2

    @property
    def patroni_port(self) -> int:
        return self.port + 3

    @property
    def etcd_client_port(self) -> int:
        return self.port + 4

    @property
    def etcd_peer_port(self) -> int:
        return self.port + 5

    def endpoint(self, port: int) -> str:
        """Return HOST:PORT, with an IPv6 address in brackets."""
        return f"[{self.address}]:{port}" if ":" in self.address else f"{self.address}:{port}"


@dataclasses.dataclass(frozen=True, slots=True)
class MembershipRecord:
    cluster_id: str
    node: Member
    database_members: tuple[Member, ...]
    """The members that have the database role, oldest first, as last seen by this node."""
    listen_host: str
    """The IP address that the node's cluster services bind. It is a wildcard if the node's address is a DNS name."""
    is_founder: bool = False
    """Whether `anvil cluster init` wrote the record. No other node may bootstrap etcd and the database."""
    database_nodes: int = 3
    """The number of members that should have the database role."""
    member_count: int = 1
    """The number of members that have started at least once and have not been removed."""
    options: Mapping[str, str] = dataclasses.field(default_factory=dict)
    """The flags of `anvil cluster init` or `join`, by variable. They are defaults for later starts."""
    is_guest: bool = False
    """Whether the cluster uses the global database of another one, its *home*. See `home`."""
    guest_count: int = 0
    """The number of members of other clusters that use this one's global database."""
    promotion: int = 0
    """The generation of the last promotion of a region that this node knows. See `home_claims`."""

    @property
    def role(self) -> Role:
        return Role.DATABASE if any(each.name == self.node.name for each in self.database_members) else Role.STORAGE


@dataclasses.dataclass(frozen=True, slots=True)
class ClusterFiles:
    """The paths of the membership record, certificates and cluster secrets in a primary store."""

    layout: StorageLayout

    @property
    def directory(self) -> Path:
        return self.layout.root / "cluster"

    @property
    def record(self) -> Path:
        return self.directory / "membership.json"

    @property
    def ca_certificate(self) -> Path:
        """The trusted authorities, of which there are two during a rotation. The first issues certificates."""
        return self.directory / "ca.crt"

    @property
    def authority(self) -> Path:
        """The history of the certificate authority and the progress of its rotation. It is absent before the first."""
        return self.directory / "authority.json"

    @property
    def revocations(self) -> Path:
        """The removed members, as last read from the database."""
        return self.directory / "revocations.json"

    @property
    def ca_key(self) -> Path:
        """The private keys of the trusted authorities, which only database nodes have."""
        return self.directory / "ca.key"

    @property
    def certificate(self) -> Path:
        """The node's certificate for both server and client authentication. A renewal replaces it atomically."""
        return self.directory / "node.crt"

    @property
    def key(self) -> Path:
        """The private key of the node's certificate, which never changes."""
        return self.directory / "node.key"

    @property
    def secrets(self) -> Path:
        """The secret options that all members share, other than those in the store's `secrets` directory."""
        return self.directory / "secrets.json"

    @property
    def initial_tokens(self) -> Path:
        """The hashes of the tokens from `anvil cluster init`, until the first start moves them into the database."""
        return self.directory / "initial-tokens.json"

    @property
    def database_state(self) -> Path:
        """The generation and the hosts of the cluster's database."""
        return self.directory / "database.json"

    @property
    def peers(self) -> Path:
        """The members of all regions, as last read from the database. It is absent with a single region."""
        return self.directory / "peers.json"

    @property
    def joining(self) -> Path:
        """A marker with the name of a command that has redeemed a token, while that writes the other files."""
        return self.directory / "joining"

    def unfinished_command(self) -> str:
        """Return the command that must be repeated, or "". Raises OSError."""
        return (self.joining.read_text() or JOIN_COMMAND) if self.joining.exists() else ""

    @property
    def all(self) -> tuple[Path, ...]:
        """The files that must survive the loss of the primary store. They may change while the node runs."""
        certificates = self.ca_certificate, self.ca_key, self.key, self.certificate, self.authority, self.revocations
        home = HomeFiles(self.layout)
        of_home = home.ca_certificate, home.certificate, home.authority, home.revocations, home.record
        return *certificates, *of_home, self.secrets, self.database_state, self.peers, self.record


class HomeFiles(ClusterFiles):
    """The files with which a guest reaches its home. It uses its one key in both clusters."""

    @property
    def directory(self) -> Path:
        return ClusterFiles(self.layout).directory / "home"

    @property
    def record(self) -> Path:
        return self.directory / "home.json"

    @property
    def key(self) -> Path:
        return ClusterFiles(self.layout).key


@dataclasses.dataclass(frozen=True, slots=True)
class TlsFiles:
    """The contents of the files that a renewal or a rotation changes."""

    certificate: bytes = b""
    authorities: bytes = b""

    @classmethod
    def read(cls, files: ClusterFiles) -> TlsFiles:
        """Read the certificate first, so that the authorities are at least as recent. Raises OSError."""
        return cls(files.certificate.read_bytes(), files.ca_certificate.read_bytes())

    @property
    def digest(self) -> str:
        return hashlib.sha256(self.certificate + self.authorities).hexdigest()


def load_membership(layout: StorageLayout) -> MembershipRecord | None:
    """Return the record, or None if the store has none. Raises OSError or `StorageError`."""
    path = ClusterFiles(layout).record
    try:
        return decode_membership(path.read_bytes(), path)
    except FileNotFoundError, NotADirectoryError:
        return None


def require_membership(layout: StorageLayout) -> MembershipRecord:
    """Return the record like `load_membership`, but raise `ClusterError` if there is none."""
    if (record := load_membership(layout)) is None:
        raise ClusterError(
            f"The node on {layout.root} was not set up by `anvil cluster init` or `anvil cluster join`. See "
            "docs/deploy/cluster.md."
        )
    return record


def decode_membership(content: bytes, path: Path) -> MembershipRecord:
    """Parse a record. Raises `StorageError` if it is damaged or has the format of a later version."""
    try:
        document: dict[str, Any] = json.loads(content)
        if (found := document.pop("format")) not in (1, FORMAT):
            raise StorageError(
                f"{path} has the format {found}, and this version of Anvil reads the formats 1 and 2. Start the "
                "version that wrote it."
            )
        members = tuple(Member(**member) for member in document.pop("database_members"))
        return MembershipRecord(node=Member(**document.pop("node")), database_members=members, **document)
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise StorageError(
            f"The membership record {path} is damaged ({error}). A node with several stores restores it when it "
            "starts. Otherwise, replace the node."
        ) from error


def convert_membership(layout: StorageLayout) -> None:
    """Rewrite a record of format 1. Call this after the migration, which ends the way back to its release."""
    if json.loads(ClusterFiles(layout).record.read_bytes())["format"] != FORMAT:
        save_membership(layout, require_membership(layout))


def save_membership(layout: StorageLayout, record: MembershipRecord) -> None:
    """Replace the record atomically. Raises OSError."""
    files = ClusterFiles(layout)
    make_private_directory(files.directory)
    fields = dataclasses.asdict(record).items()
    document = {"format": FORMAT, **{name: value for name, value in fields if value or name not in _REGION_FIELDS}}
    write_private(files.record, json.dumps(document, indent=1).encode() + b"\n", inherit_owner=True)
