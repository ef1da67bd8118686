"""Upgrades three machines of four drives from 2+1 to 8+4 under load, and then takes drives and machines away."""

from __future__ import annotations

import json
import random
import shutil
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from dataplane.contracts.storage import ErasureProfile
from dataplane.erasure.stripes import StripeLayout
from tests.support.cluster.production import ClusterMachine, ProductionCluster, production_cluster
from tests.support.cluster.production_faults import killed, survive
from tests.support.cluster.production_load import Load, retry, under_load
from tests.support.node_process import PRESENT
from tests.support.snapshots import object_files
from tests.support.waiting import wait_until
from tests.upgrade.checkout import first_version_or_skip

pytestmark = pytest.mark.timeout(3600)

KEYS = [f"old/{number}" for number in range(100)]
OBJECT_BYTES = 400_000
DRIVE_CHOICES = 30


def body_of(key: str) -> bytes:
    return random.Random(key).randbytes(OBJECT_BYTES)


def is_of_key(shard: Path) -> bool:
    """Return whether a 2+1 shard has the size of one of `KEYS`. The load may delete other shards at any time."""
    try:
        return shard.stat().st_size == StripeLayout(OBJECT_BYTES, 1 << 20, ErasureProfile(2, 1), True).shard_bytes
    except FileNotFoundError:
        return False


def status(machine: ClusterMachine) -> Any:
    return json.loads(machine.anvil("cluster status --format json", check=False).stdout or "{}")


def profiles(machine: ClusterMachine) -> dict[str, int]:
    return status(machine).get("striping", {}).get("objects_by_profile", {})


def assert_readable(cluster: ProductionCluster, machine: ClusterMachine) -> None:
    for key in KEYS:
        assert retry(cluster.app(machine), "GET", key).body == body_of(key), key


def upgrade(load: Load) -> None:
    cluster = load.cluster
    for machine in cluster.machines:
        machine.stop()
    for machine in cluster.machines:
        machine.install(PRESENT)
        machine.start()
    cluster.wait_until_complete()
    load.wait_for_writes(cluster.machines)


def kill_during_re_encoding(load: Load, old: set[str]) -> None:
    """Kill all machines, so that the one that runs the pass is among them."""
    cluster, first = load.cluster, load.cluster.machines[0]

    def has_begun() -> bool:
        # Re-encoded shards keep the end of their blob's ID, and only wide stripes have a shard 3.
        names = [path.name for machine in cluster.machines for path in machine.root.glob("mnt/*/shards/*/*/*.3")]
        return sum(name[19:36] in old for name in names) >= 10

    wait_until(has_begun, "re-encoding has begun", 400)
    for machine in cluster.machines:
        machine.kill()
    for machine in cluster.machines:
        machine.start()
    cluster.wait_until_complete()
    found = wait_until(lambda: profiles(first), "the status is available")
    print(f"After the kill: {found}")
    assert found.get("2+1"), "the kill came too late"
    wait_until(lambda: profiles(first).keys() == {"8+4"}, "all objects are 8+4", 1200, 15)


def test_an_upgraded_cluster_survives_any_machine_and_the_shards_of_any_four_drives(tmp_path: Path, seed: str) -> None:
    released, rng = first_version_or_skip("anvil cluster init"), random.Random(seed)
    with production_cluster(tmp_path, software=released) as cluster, under_load(cluster) as load:
        first = cluster.machines[0]
        for key in KEYS:
            assert retry(cluster.app(first), "PUT", key, body_of(key)).status == 200
        old = {path.name[19:36] for path in object_files(first.root.glob("mnt/*")) if is_of_key(path)}
        assert len(old) == len(KEYS)
        upgrade(load)
        kill_during_re_encoding(load, old)
        first.anvil("verify --read")

        # The database stays in place: proof_of_drive_losses.py covers its drives.
        directories = [path for machine in cluster.machines for path in sorted(machine.root.glob("mnt/*/shards"))]
        existing = {file for file in object_files(each.parent for each in directories) if file.name[19:36] in old}
        first.anvil("repair pause")
        for _ in range(DRIVE_CHOICES):
            with ExitStack() as stack:
                for path in rng.sample(directories, 4):
                    for file in object_files([path.parent]) & existing:
                        stack.callback(file.rename(tmp_path / f"hidden-{file.name}").rename, file)
                assert_readable(cluster, rng.choice(cluster.machines))
        first.anvil("repair resume")

        for machine in cluster.machines:
            survive(load, killed, machine)

        for path in rng.sample([each.parent for each in directories if each.parent.name != "disk1"], 4):
            shutil.rmtree(path.rename(path.with_name(f"{path.name}-lost")), ignore_errors=True)
        load.wait_for_writes(cluster.machines)
        assert_readable(cluster, first)
        print(first.anvil("cluster status", check=False).stdout)
