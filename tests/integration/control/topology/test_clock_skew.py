"""The cluster status reports clocks that differ from each other or from that of the database."""

from __future__ import annotations

import time
from collections.abc import Iterator

import pytest

from control import deployment
from control.deployment import RegionalServices
from control.models import Region
from control.services import cluster_status
from control.services.origin import AuditOrigin
from control.services.topology import clock_skew
from control.services.topology.nodes import register_node
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.models import LeaseRow


@pytest.fixture(autouse=True)
def nodes(region: Region, origin: AuditOrigin, key_ring: KeyRing, regional: RegionalServices) -> Iterator[None]:
    for node_id in ("a", "b", "unmeasured"):
        register_node(node_id, region=region.name, origin=origin)
    deployment.install(deployment.Deployment(key_ring, regional))
    yield
    deployment.install(None)


def problem() -> str:
    return "".join(each for each in cluster_status.status().troubles if "clock" in each)


def test_skew_is_reported_until_it_is_corrected() -> None:
    assert clock_skew.measure("a", lambda: time.time() + 900) > 0
    assert "ahead of that of the database server" in problem()
    assert clock_skew.measure("b", lambda: time.time() - 900) < 0
    assert problem().startswith("The clock of the node a is")
    assert "ahead of that of the node b" in problem()
    clock_skew.measure("a", lambda: time.time() + 4)
    clock_skew.measure("b")
    assert not problem()


def test_a_slow_query_is_not_skew() -> None:
    assert clock_skew.measure("a", iter([time.time() - 100, time.time() + 900]).__next__) == 0


def test_the_measurement_of_a_stopped_node_expires() -> None:
    clock_skew.measure("a", lambda: time.time() + 900)
    row = LeaseRow.objects.get(name=clock_skew.NAME)
    row.cursor["a"]["measured_at"] -= 600
    row.save()
    assert not problem()
