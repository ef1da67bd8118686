"""A deployment with one region does not poll its databases for promotions."""

from __future__ import annotations

from types import SimpleNamespace
from typing import cast
from unittest.mock import Mock

import pytest

from anvil_durability.promotion import generations
from anvil_site.node.cluster.region_watch import RegionWatch
from anvil_site.node.processes.running_node import RunningNode
from control import deployment
from control.models import Node, Region
from tests.integration.control.test_promotion import REGIONAL, RING


@pytest.fixture(params=[1, 2])
def region_count(request: pytest.FixtureRequest, region: Region, monkeypatch: pytest.MonkeyPatch) -> int:
    regions = [region, *(Region.objects.create(name=f"far-{number}") for number in range(1, request.param))]
    Node.objects.bulk_create(Node(node_id=each.name, region=each) for each in regions)
    installed = deployment.Deployment(lambda: RING, REGIONAL)
    monkeypatch.setattr("anvil_site.node.cluster.region_watch.get_deployment", lambda: installed)
    return len(regions)


async def test_only_several_regions_keep_looking(region_count: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(generations, "require_current", looks := Mock(wraps=generations.require_current))
    node = SimpleNamespace(node_id=REGIONAL.region, region=REGIONAL.region, embedded_database=False)
    jobs = RegionWatch(cast(RunningNode, node)).periodic_jobs()
    for job in jobs * 3:
        await job.run()
    assert looks.call_count == (1 if region_count == 1 else 3)
