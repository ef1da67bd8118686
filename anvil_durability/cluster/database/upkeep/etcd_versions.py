"""Decides whether the installed version of etcd may run in the cluster."""

from __future__ import annotations

import contextlib
import json
import re
import time
from collections.abc import Sequence
from pathlib import Path

from anvil_durability.cluster.database.clients import EtcdClient, ServiceError
from anvil_durability.cluster.database.requirements import Version, etcd_defect, format_version, installed_etcd_version
from anvil_durability.cluster.database.state import MANUAL, DatabaseFiles
from anvil_durability.cluster.membership import Member
from anvil_durability.durable_files import write_private

_BEFORE_3_6 = (3, 5, 26)
"""The first version that repairs the list of members from which 3.6 starts."""
_RECORD_SECONDS = 10.0
_RETRY_SECONDS = 5.0


def version_conflict(installed: Version, cluster: Version, previous: Version) -> str:
    """Return why `installed` must not start, or "". `previous` last ran on this node. An unknown version is empty."""
    if not installed or not cluster:
        return ""
    major, minor = cluster[:2]
    if installed[:2] < (major, minor):
        reason, wanted = f"is older than the cluster's version {major}.{minor}", f"{major}.{minor}"
    elif installed[:2] > (major, minor + 1):
        reason, wanted = f"skips a minor version after the cluster's {major}.{minor}", f"{major}.{minor + 1}"
    elif cluster < (3, 6) <= installed and (3, 5) <= previous < _BEFORE_3_6:
        reason, wanted = f"cannot safely follow {format_version(previous)}", "3.5.26 or a later 3.5"
    else:
        return ""
    return (
        f"etcd {format_version(installed)} is not started, because it {reason}. Install etcd {wanted} on this node; "
        f"see {MANUAL}."
    )


def _recorded(path: Path) -> tuple[Version, Version]:
    """Return the last known versions of the cluster and of this node's server."""
    try:
        found = json.loads(path.read_bytes())
        return tuple(found["cluster"]), tuple(found["server"])
    except FileNotFoundError, ValueError, KeyError:
        return (), ()


class VersionCheck:
    """Remembers the versions beside etcd's data, because no server can tell them after all nodes have stopped."""

    def __init__(self, node: Member, files: DatabaseFiles, client: EtcdClient) -> None:
        self.problem = ""
        self._node = node
        self._path = files.etcd_versions
        self._client = client
        self._record_at = self._retry_at = 0.0

    def may_start(self, hosts: Sequence[Member]) -> bool:
        """Return whether the installed program may start or join, and set `problem`. Raises OSError."""
        if time.monotonic() < self._retry_at:
            return False
        installed, (cluster, previous) = installed_etcd_version(), _recorded(self._path)
        if installed[:2] != cluster[:2]:
            answers = (self._ask(host)[0] for host in hosts if host != self._node)
            cluster = next(filter(None, answers), cluster)
        conflict = version_conflict(installed, cluster, previous)
        self.problem = conflict or etcd_defect(installed)
        self._retry_at = time.monotonic() + _RETRY_SECONDS * bool(conflict)
        return not conflict

    def record(self) -> None:
        """Save the versions that the running server reports, if that is due. Raises OSError."""
        if time.monotonic() >= self._record_at:
            self._record_at = time.monotonic() + _RECORD_SECONDS
            cluster, server = found = self._ask(self._node)
            if cluster and found != _recorded(self._path):
                content = json.dumps({"format": 1, "cluster": cluster, "server": server})
                write_private(self._path, content.encode(), inherit_owner=True)

    def _ask(self, host: Member) -> tuple[Version, Version]:
        """Return the versions of the cluster and of the host's server."""
        with contextlib.suppress(ServiceError), self._client.only(host) as client:
            cluster, server = (tuple(map(int, re.findall(r"\d+", text)[:3])) for text in client.versions())
            if cluster > (3, 0, 0):  # etcd reports 3.0.0 or a word until it has heard from all members.
                return cluster, server
        return (), ()
