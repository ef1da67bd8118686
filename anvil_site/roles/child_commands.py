"""The command lines of a node's children, and the descriptors that each inherits from the supervisor."""

from __future__ import annotations

from anvil_site.node.cluster.cluster_port import ClusterPort
from anvil_site.node.drives.storage_lock import StorageLock
from anvil_site.node.processes.child import ChildProcess
from anvil_site.node.processes.preloader import CHILD_PROGRAM


def define_children(
    count: int, lock: StorageLock, descriptors: dict[str, int], cluster: ClusterPort | None, *, is_small: bool
) -> tuple[list[ChildProcess], ChildProcess]:
    """Define the workers and the steward. The workers inherit each entry of `descriptors`, with the flag `--NAME-fd`.

    The only worker of a small node is also its steward, except in a cluster, where requests must not delay gossip.
    """
    is_combined = is_small and count == 1 and cluster is None
    if cluster is not None:
        descriptors = descriptors | {"cluster": cluster.shards.socket.fileno()}
    flags = [word for name, descriptor in descriptors.items() for word in (f"--{name}-fd", str(descriptor))]
    role, inherited = "combined" if is_combined else "worker", [*descriptors.values(), *lock.descriptors]
    workers = [
        ChildProcess(f"worker-{slot + 1}", CHILD_PROGRAM, [role, *flags, "--slot", str(slot)], inherited=inherited)
        for slot in range(count)
    ]
    return workers, workers[0] if is_combined else _define_steward(lock, cluster)


def _define_steward(lock: StorageLock, cluster: ClusterPort | None) -> ChildProcess:
    command, inherited = ["steward"], list(lock.descriptors)
    if cluster is not None:
        gossip = cluster.gossip.fileno()
        command += ["--cluster-fd", str(gossip)]
        inherited.append(gossip)
    return ChildProcess("steward", CHILD_PROGRAM, command, inherited=inherited)
