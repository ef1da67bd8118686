"""Clients see a pause but no error when the primary's machine fails: `make pause-proof`.

All selected scenarios share one cluster and one load, whose complete history is checked at the end.
"""

from __future__ import annotations

import os
import time
from collections import ChainMap
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cluster import production_faults as faults
from tests.support.cluster.failover_clients import large_uploads, repeating, small_requests
from tests.support.cluster.production import production_cluster
from tests.support.cluster.production_load import Load, retry, under_load

FAULTS = [faults.frozen, faults.killed, faults.cut_off, faults.restarted, faults.lost_drive]
RUNS = [f"run{number}" for number in range(1, 6)]
IS_DENSE = os.environ.get("LOAD") != "light"
"""The dense load finds more races, but saturates two cores, which lengthens the pauses."""
FAULT_SECONDS = 14.0
"""With the recovery, this keeps elections 20 s apart. A second one within that time has to wait."""

pytestmark = pytest.mark.timeout(1800)


@pytest.fixture(scope="module")
def load(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Load]:
    with (
        production_cluster(tmp_path_factory.mktemp("cluster")) as cluster,
        under_load(cluster, is_dense=IS_DENSE) as running,
    ):
        yield running
        assert not any("is copied again" in machine.log.read_text() for machine in cluster.machines)


@pytest.mark.parametrize("fault", [*FAULTS, faults.stalled, faults.cut_from_etcd])
@pytest.mark.parametrize("run", RUNS)
def test_small_requests_only_pause(load: Load, fault: faults.Fault, run: str) -> None:
    cluster, primary = load.cluster, load.cluster.primary
    with repeating(ChainMap(*(dict(small_requests(cluster, each)) for each in cluster.others(primary)))) as clients:
        print(f"\n{time.strftime('%X')} {fault.__name__} {primary.host.name}:", end=" ")
        faults.survive(load, fault, primary, min_seconds=FAULT_SECONDS)
    print(", ".join(f"{name} {max(client.durations):.1f} s" for name, client in sorted(clients.items())))


@pytest.mark.parametrize("fault", FAULTS)
def test_large_uploads_succeed(load: Load, fault: faults.Fault, tmp_path: Path) -> None:
    cluster, primary, content = load.cluster, load.cluster.primary, os.urandom(64 << 20)
    (tmp_path / "large").write_bytes(content)
    with repeating(large_uploads(cluster, cluster.others(primary)[0], tmp_path / "large")) as clients:
        faults.survive(load, fault, primary)
    assert [name for name in clients if retry(cluster.app(primary), "GET", name).body != content] == []


@pytest.mark.parametrize("fault", [faults.killed, faults.frozen])
def test_load_balancers_keep_the_survivors(load: Load, fault: faults.Fault) -> None:
    cluster, primary, results = load.cluster, load.cluster.primary, []
    with repeating({"probe": lambda: results.append(cluster.is_ready(cluster.others(primary)[0]))}):
        faults.survive(load, fault, primary, min_seconds=FAULT_SECONDS)
    assert all(results)


def test_one_standby_cannot_depose_the_primary(load: Load) -> None:
    primary = load.cluster.primary
    faults.survive(load, faults.cut_from_one, primary)
    assert load.cluster.primary is primary
