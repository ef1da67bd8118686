"""The files of the cluster's database on one node, and the state that the node keeps across restarts."""

from __future__ import annotations

import dataclasses
import enum
import json
import zlib
from collections.abc import Iterable
from pathlib import Path

from anvil_durability.cluster.database.anchor import anchored
from anvil_durability.cluster.membership import ClusterFiles, Member
from anvil_durability.databases.postgres import GLOBAL_DATABASE, EmbeddedPostgres, socket_url
from anvil_durability.durable_files import write_private
from anvil_durability.storage_layout import StorageError, StorageLayout

MANUAL = "docs/operate/nodes.md"
SERVER_PORT = 5432
AGENT_PORT = 6434
STANDBY_PORT = 6433
HOME_PORT = 6431
PRIMARY_PORT = 6432
"""Like all port numbers in this module, this only names a Unix socket."""
_PEER_PORTS = range(10000, 65000)
HOLD_SECONDS = 30
"""The time for which the router lets a new connection wait for a primary."""
_CONNECT_SECONDS = HOLD_SECONDS + 10
"""Clients must outwait the router. If they gave up in its queue and retried, a busy primary might never serve any."""


class PendingStep(enum.StrEnum):
    """Work for the next start of the node. A step is repeated after a crash."""

    NONE = ""
    DISCARD = "discard"
    """Set the local copy aside, because another node has started a newer generation."""
    DETACH = "detach"
    """Continue without Patroni, because no other database node is left."""
    TAKE_OVER = "take-over"
    """Continue without Patroni after the loss of the majority."""
    CREATE = "create"
    """Start an empty database for `anvil recover`."""
    AWAIT_SNAPSHOT = "await-snapshot"
    RESET_MEMBERS = "reset-members"
    """Record in the recovered database that this is its only database node."""


@dataclasses.dataclass(frozen=True, slots=True)
class DatabaseState:
    generation: int = 0
    """A number that grows whenever the database restarts from a single copy. It fences all other copies."""
    hosts: tuple[Member, ...] = ()
    """The nodes that run the database according to the primary, including those that are handing over their role."""
    pending: PendingStep = PendingStep.NONE
    former_hosts: tuple[Member, ...] = ()
    """The other database nodes before a recovery. One of them may have been recovered too."""
    is_sole_voter: bool = False
    """Whether this node has founded the etcd cluster, and no other node votes yet."""

    @classmethod
    def load(cls, layout: StorageLayout) -> DatabaseState:
        """Read the state. Raises OSError or `StorageError`."""
        path = ClusterFiles(layout).database_state
        try:
            found = json.loads(path.read_bytes())
            hosts = tuple(Member(**host) for host in found["hosts"])
            former = tuple(Member(**host) for host in found.get("former_hosts", ()))
            return cls(
                found["generation"], hosts, PendingStep(found["pending"]), former, found.get("is_sole_voter", False)
            )
        except FileNotFoundError:
            return cls()
        except (ValueError, KeyError, TypeError) as error:
            raise StorageError(f"{path} is damaged ({error}). Move it away and start the node again.") from error

    def save(self, layout: StorageLayout) -> None:
        content = json.dumps(dataclasses.asdict(self), indent=1).encode() + b"\n"
        write_private(ClusterFiles(layout).database_state, content, inherit_owner=True)

    def restarted(
        self, node: Member, step: PendingStep, now: float, former_hosts: Iterable[Member] = ()
    ) -> DatabaseState:
        """Return the next generation. Its number follows the clock, so that two independent restarts differ."""
        return DatabaseState(max(self.generation + 1, int(now * 1000)), (node,), step, tuple(former_hosts))

    @property
    def scope(self) -> str:
        """The name of the cluster in Patroni and etcd."""
        return f"anvil-{self.generation}"


class DatabaseFiles:
    """The paths of PostgreSQL, Patroni and etcd. They share a directory, so that they are lost together."""

    def __init__(self, layout: StorageLayout) -> None:
        self.directory = layout.postgres
        self.data = self.directory / "data"
        self._anchored = anchored(layout).postgres
        self.wal = self.data / "pg_wal"
        self.control_file = layout.control_file
        self.outdated_data = self.directory / "data.outdated"
        self.etcd = self.directory / "etcd"
        self.etcd_identity = self.directory / "etcd.json"
        self.etcd_versions = self.directory / "etcd-versions.json"
        self.patroni_configuration = self.directory / "patroni.json"
        self.promotion_request = self.directory / "promotion.request"
        """A marker that Patroni creates before a promotion. It continues when the agent has deleted it."""
        self.certificate = self.directory / "node.pem"
        """A copy of the node's key and certificate that the database's account can read."""
        self.ca_certificate = self.directory / "ca.pem"
        self.revocation_list = self.directory / "revoked.crl"
        self.sockets = EmbeddedPostgres(self.directory).socket_dir
        self.available = layout.run / "cluster-database.available"
        """A marker that exists while the node may use the database."""
        self.full = layout.run / "cluster-database.full"
        """A marker that exists while the database's drives have no room for new objects."""
        self.home_route = layout.run / "home-route"
        """The ID of the cluster to which a guest's socket for the global database leads."""
        self.copies = layout.run / "database-copies.json"

    def anchored(self, path: Path) -> str:
        """Return a path below `directory` as Patroni and PostgreSQL must address it."""
        return str(self._anchored / path.relative_to(self.directory))


def socket_path(directory: Path, port: int) -> Path:
    return directory / f".s.PGSQL.{port}"


def primary_url(directory: Path, database: str, port: int = PRIMARY_PORT) -> str:
    """Return the URL of a database on the primary, through the router that listens in `directory`."""
    options = f"port={port}&target_session_attrs=read-write&connect_timeout={_CONNECT_SECONDS}"
    return f"{socket_url(directory, database)}&{options}"


def home_url(directory: Path) -> str:
    """Return the URL of a guest's global database."""
    return primary_url(directory, GLOBAL_DATABASE, HOME_PORT)


def standby_url(directory: Path, database: str) -> str:
    """Return the URL for reads during a failover. It refuses connections while a primary serves."""
    return f"{socket_url(directory, database)}&port={STANDBY_PORT}&connect_timeout=2"


def peer_ports(hosts: Iterable[Member]) -> dict[Member, int]:
    """Return the number of the local socket that leads to each host. All nodes compute the same numbers."""
    ports: dict[Member, int] = {}
    for host in hosts:
        index = zlib.crc32(host.name.encode())
        while (port := _PEER_PORTS[index % len(_PEER_PORTS)]) in ports.values():
            index += 1
        ports[host] = port
    return ports
