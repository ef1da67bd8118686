"""The command lines of a node's children, and the descriptors that each inherits from the supervisor."""

from __future__ import annotations

import sys

from anvil_site.node.cluster.cluster_port import ClusterPort
from anvil_site.node.drives.storage_lock import StorageLock
from anvil_site.node.processes.child import ChildProcess

# -P keeps the working directory off the import path.
_ENTRY = (sys.executable, "-P", "-m", "anvil_site.node.processes.entry")


def define_workers(count: int, lock: StorageLock, descriptors: dict[str, int]) -> list[ChildProcess]:
    """Define the workers. Each entry of `descriptors` is inherited, and is announced by the flag `--NAME-fd`."""
    flags = [word for name, descriptor in descriptors.items() for word in (f"--{name}-fd", str(descriptor))]
    inherited = [*descriptors.values(), *lock.descriptors]
    return [
        ChildProcess(f"worker-{slot + 1}", _ENTRY, ["worker", *flags, "--slot", str(slot)], inherited=inherited)
        for slot in range(count)
    ]


def define_steward(lock: StorageLock, cluster: ClusterPort | None) -> ChildProcess:
    command, inherited = ["steward"], list(lock.descriptors)
    if cluster is not None:
        gossip = cluster.gossip.fileno()
        command += ["--cluster-fd", str(gossip)]
        inherited.append(gossip)
    return ChildProcess("steward", _ENTRY, command, inherited=inherited)
