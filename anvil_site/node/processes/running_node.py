"""Reads and writes `run/node.json`, which describes the running node to its child processes and local commands."""

from __future__ import annotations

import dataclasses
import json
import os
from pathlib import Path
from typing import Any

from anvil_durability.durable_files import make_private_directory, write_private
from anvil_durability.storage_layout import StorageLayout
from dataplane.contracts.storage import StoreRecord


@dataclasses.dataclass(frozen=True, slots=True)
class RunningNode:
    """The description of a running node. It must not contain secrets."""

    pid: int
    """The process id of the supervisor."""
    node_id: str
    region: str
    api_address: str
    """The bound address of the API, as host:port with the actual port."""
    api_url: str
    """The URL at which clients reach the API."""
    admin_address: str
    admin_url: str
    socket_dir: str
    """The directory of the node's Unix sockets, which is private and has a short path."""
    redundancy: str
    """The erasure coding profile of the node's stores, or "" in a cluster, where it depends on the live nodes."""
    embedded_database: bool
    """Whether the node runs an embedded database on the drive of its primary store."""
    stores: tuple[StoreRecord, ...]
    cluster_addresses: tuple[str, ...] = ()
    """The multiaddrs at which peers reach the node, in order of preference. A standalone node has none."""
    is_member: bool = False
    """Whether the node belongs to a cluster that manages its own database, whose primary may be on another node."""
    promotion: int = 0
    """The generation of the last promotion of a region that the member has followed."""

    @property
    def scheme(self) -> str:
        """The scheme of the node's own ports. That of `api_url` may belong to a proxy."""
        return "https" if self.admin_url.startswith("https://") else "http"

    def write(self, layout: StorageLayout) -> None:
        make_private_directory(layout.run)
        document = dataclasses.asdict(self)
        if not self.promotion:
            del document["promotion"]  # The commands of the last release cannot read the field.
        write_private(layout.running_node, json.dumps(document, indent=1).encode() + b"\n")


def read_running_node(layout: StorageLayout) -> RunningNode:
    """Read the description of the running node, which may be stale if the node was killed.

    Raise OSError if there is none, or ValueError if the file is damaged.
    """
    document: dict[str, Any] = json.loads(Path(layout.running_node).read_bytes())
    stores = tuple(StoreRecord(**store) for store in document.pop("stores"))
    addresses = tuple(document.pop("cluster_addresses"))
    return RunningNode(**document, stores=stores, cluster_addresses=addresses)


def is_node_running(layout: StorageLayout) -> bool:
    try:
        os.kill(read_running_node(layout).pid, 0)
    except PermissionError:
        return True  # The node runs under another account.
    except OSError, ValueError:
        return False
    return True


def remove_status_files(root: Path) -> None:
    """Remove the descriptions of a node that has stopped from its primary store."""
    for path in (StorageLayout(root).running_node, StorageLayout(root).database_status):
        path.unlink(missing_ok=True)
