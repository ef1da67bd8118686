"""The commands of "A production cluster", and one scenario of `make proof NAME=production`."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cluster.production import production_cluster
from tests.support.cluster.production_faults import assert_certificate_required, cut_off, survive
from tests.support.cluster.production_load import under_load

pytestmark = pytest.mark.timeout(900)


def test_three_machines_survive_a_cut_off_primary(tmp_path: Path) -> None:
    with production_cluster(tmp_path) as cluster, under_load(cluster) as load:
        assert_certificate_required(cluster)
        primary = cluster.primary
        print(f"Writes paused for {survive(load, cut_off, primary):.1f} s.")
        assert cluster.primary is not primary
        # Nodes with IP addresses must not wait for a name server, which may be down after a power loss.
        assert [cluster.network.name_queries(machine.host) for machine in cluster.machines] == [0, 0, 0]
