"""The primary's machine dies at each step of packing and compaction: `make proof NAME=pack`."""

from __future__ import annotations

import signal
from pathlib import Path

import pytest

from tests.faults.kill_cases import PACK_POINTS
from tests.support.cluster.production import ProductionCluster, production_cluster
from tests.support.node_process import READY_SECONDS
from tests.support.packs import PACK_AT_ONCE, Churn
from tests.support.waiting import wait_until

pytestmark = pytest.mark.timeout(1800)


def stop_at(request: Path) -> None:
    """Wait until a steward has stopped itself at the failpoint that watches this file."""
    request.touch()
    wait_until(lambda: not request.exists(), f"a steward reaches {request.name}", READY_SECONDS)


def fail_over_at(cluster: ProductionCluster, request: Path, bodies: dict[str, bytes | None]) -> None:
    """The stopped steward either dies with the primary, or continues its step against the new one."""
    victim = cluster.primary
    survivors = cluster.others(victim)
    # A write whose commit was in flight gets 503, which clients retry.
    with Churn(cluster.app(survivors[0]), bodies, request.name, write_attempts=3).running():
        stop_at(request)
        victim.kill()
        app = cluster.app(survivors[1])
        wait_until(lambda: app.raw("PUT", f"/{Churn.BUCKET}/probe").status == 200, "there is a new primary")
        for machine in survivors:
            machine.send_signal(signal.SIGCONT)
        victim.start()
        cluster.wait_until_complete()
    assert cluster.primary is not victim
    reader = Churn(cluster.app(victim), bodies, "")
    for key in bodies:
        reader.check(key)


def test_a_failover_at_each_step_loses_nothing(tmp_path: Path) -> None:
    options = PACK_AT_ONCE | {
        "METADATA_SNAPSHOT_INTERVAL_SECONDS": "0",  # Previous copies are then deleted as early as possible.
        "ANVIL_FAILPOINTS": ";".join(f"{point}=stop:{tmp_path / point}" for point in PACK_POINTS),
    }
    with production_cluster(tmp_path, options=options) as cluster:
        first, bodies = cluster.machines[0], {}
        assert cluster.app(first).raw("PUT", f"/{Churn.BUCKET}").status == 200
        for point in PACK_POINTS:
            fail_over_at(cluster, tmp_path / point, bodies)
            print(f"\n{point}: all {len(bodies)} keys are as acknowledged.", flush=True)
        wait_until(lambda: not first.anvil("verify --read", check=False).returncode, "all is healthy", READY_SECONDS, 5)
