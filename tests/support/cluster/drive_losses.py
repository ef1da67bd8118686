"""Destroys drives of a running production cluster, and repairs it with the procedures of the manual."""

from __future__ import annotations

import json
import re
import shutil
import signal
from collections.abc import Collection, Sequence
from pathlib import Path

from tests.support.cluster.production import ClusterMachine, ProductionCluster
from tests.support.node_process import READY_SECONDS
from tests.support.process_tree import signal_all, writes_database_in
from tests.support.waiting import wait_until

DATABASE_COPIES = 6
_HEALING_SECONDS = 900


def destroy(cluster: ProductionCluster, drives: Collection[Path]) -> None:
    """Delete the drives, and kill the database processes that use them: they could still write to deleted files."""
    pids = (each.pid for machine in cluster.machines for each in machine.processes())
    doomed = [pid for pid in pids if writes_database_in(pid, drives)]
    signal_all(doomed, signal.SIGSTOP)
    removed = [drive.rename(drive.with_name(f"{drive.name}-lost")) for drive in drives]
    signal_all(doomed, signal.SIGKILL)
    for path in removed:
        wait_until(lambda path=path: shutil.rmtree(path, ignore_errors=True) or not path.exists(), f"{path} is gone")


def recover_database(machines: Sequence[ClusterMachine]) -> tuple[ClusterMachine, str]:
    """Recover on the node that the command names. Return that node and the source of its copy."""

    def is_advised() -> bool:
        statuses = [machine.database_status for machine in machines]
        return all(
            "anvil cluster recover" in "".join(status.problems)
            and sum(member.role != "unreachable" for member in status.members) == len(machines)
            for status in statuses
        )

    wait_until(is_advised, "all nodes advise a recovery", READY_SECONDS, 0.5)
    advice = [machine.anvil("cluster recover", check=False).stderr for machine in machines]
    names = {found[1] if (found := re.search(r"The newest copy .*? on ([\w-]+)", text)) else "" for text in advice}
    assert len(names) == 1, advice
    [best] = (machine for machine in machines if machine.member.name in names)
    best.stop()
    source = json.loads(best.anvil("cluster recover --accept-data-loss --format json").stdout)["source"]
    best.start()
    wait_until(
        lambda: all(each.database_status.standbys for each in machines), "there is a standby", READY_SECONDS, 0.5
    )
    return best, source


def replace_node(cluster: ProductionCluster, machine: ClusterMachine, name: str, lost: Collection[Path]) -> None:
    """Join the stopped machine again with new drives, and then add any drive that survived."""
    survivor, new = cluster.others(machine)[0], [store for store in machine.stores if store in lost]
    survivor.anvil(f"cluster remove {name}")
    for store in new:
        store.mkdir()
    token, tls = survivor.anvil("cluster token").stdout.strip(), "--tls-directory /etc/anvil/tls"
    machine.start(f"anvil cluster join {token} --storage-path {','.join(map(str, new))} {tls}")
    wait_until(lambda: cluster.is_ready(machine), "the new node is ready", READY_SECONDS, 0.5)
    if new != machine.stores:
        machine.stop()
        machine.start(f"anvil serve --storage-path /mnt/disk{{1...4}} {tls}")


def replace_drives(machine: ClusterMachine, lost: Collection[Path]) -> None:
    for store in (store for store in machine.stores if store in lost):
        store.mkdir(mode=0o700)
        machine.anvil(f"admin stores replace --path {store}")


def wait_for_copies(cluster: ProductionCluster, count: int = DATABASE_COPIES) -> None:
    def is_counted() -> bool:
        return all(len(machine.database_status.copy_stores) == count for machine in cluster.machines)

    wait_until(is_counted, f"the database has {count} recent copies", READY_SECONDS, 0.5)


def wait_until_healed(cluster: ProductionCluster) -> None:
    """Wait until every object has all of at least four parity shards, and the database has all its copies."""
    first = cluster.machines[0]

    def is_healed() -> bool:
        status = json.loads(first.anvil("cluster status --format json", check=False).stdout or "{}")
        profiles = status.get("striping", {}).get("objects_by_profile", {"0+0": 0})
        is_wide = all(int(profile.partition("+")[2]) >= 4 for profile in profiles)
        return is_wide and first.anvil("verify --quick", check=False).returncode == 0

    cluster.wait_until_complete()
    wait_until(is_healed, "all shards are rebuilt", _HEALING_SECONDS, 5)
    wait_for_copies(cluster)
