"""Clients see a pause but no error when the primary's machine fails: `make proof NAME=pause`.

All selected scenarios share one cluster and one load, whose complete history is checked at the end.
"""

from __future__ import annotations

import os
import statistics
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
RUNS = int(os.environ.get("RUNS", "5"))
IS_DENSE = os.environ.get("LOAD") != "light"
"""The dense load finds more races, but saturates two cores, which lengthens the pauses."""
USUAL_SECONDS = {"reads": 4.0, "writes": 12.0} if IS_DENSE else {"reads": 2.0, "writes": 10.0}
"""The pauses that docs/operate/nodes.md promises for the loss of the primary's machine, as medians."""
MAX_SECONDS = 30.0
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
def test_small_requests_only_pause(load: Load, fault: faults.Fault) -> None:
    runs = [_measure_pauses(load, fault) for _ in range(RUNS)]
    for kind, usual_seconds in USUAL_SECONDS.items():
        pauses = [run[kind] for run in runs]
        assert max(pauses) <= MAX_SECONDS, f"{kind} paused for {pauses}"
        assert fault not in FAULTS or statistics.median(pauses) <= usual_seconds, f"{kind} paused for {pauses}"


def _measure_pauses(load: Load, fault: faults.Fault) -> dict[str, float]:
    """Return the longest read and the longest write on the other nodes."""
    cluster, primary = load.cluster, load.cluster.primary
    with repeating(ChainMap(*(dict(small_requests(cluster, each)) for each in cluster.others(primary)))) as clients:
        print(f"\n{time.strftime('%X')} {fault.__name__} {primary.host.name}:", end=" ")
        faults.survive(load, fault, primary, min_seconds=FAULT_SECONDS)
    longest = {name: max(client.durations) for name, client in sorted(clients.items())}
    print(", ".join(f"{name} {seconds:.1f} s" for name, seconds in longest.items()))
    return {kind: max(longest[name] for name in longest if name.startswith(kind)) for kind in USUAL_SECONDS}


@pytest.mark.parametrize("fault", FAULTS)
def test_large_uploads_succeed(load: Load, fault: faults.Fault, tmp_path: Path) -> None:
    cluster, primary, content = load.cluster, load.cluster.primary, os.urandom(64 << 20)
    (tmp_path / "large").write_bytes(content)
    with repeating(large_uploads(cluster, cluster.others(primary)[0], tmp_path / "large")) as clients:
        faults.survive(load, fault, primary)
    assert [name for name in clients if retry(cluster.app(primary), "GET", name).body != content] == []


@pytest.mark.parametrize("fault", [faults.killed, faults.frozen])
def test_a_surviving_node_stays_ready_during_a_failover(load: Load, fault: faults.Fault) -> None:
    cluster, primary, results = load.cluster, load.cluster.primary, []
    with repeating({"probe": lambda: results.append(cluster.is_ready(cluster.others(primary)[0]))}):
        faults.survive(load, fault, primary, min_seconds=FAULT_SECONDS)
    assert all(results)


def test_the_primary_moves_away_from_a_cut_link(load: Load) -> None:
    """The primary gives up its role itself. The one standby that misses it must not be able to depose it."""
    cluster, primary = load.cluster, load.cluster.primary
    _, well_reached = cluster.others(primary)
    earlier_log = primary.log.read_text()
    with repeating(dict(small_requests(cluster, well_reached))):
        faults.survive(load, faults.cut_from_one, primary)
    assert cluster.primary is well_reached
    assert "Gave up the primary role" in primary.log.read_text().removeprefix(earlier_log)
