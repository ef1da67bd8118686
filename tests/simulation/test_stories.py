"""A few simulated clusters, small ones mostly: `make proof NAME=simulation` does the same with many large ones."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from gossip.core.config import SwimConfig
from gossip.core.events import GossipEvent, MemberChanged
from gossip.core.messages import MemberStatus
from tests.simulation.__main__ import replay, run
from tests.simulation.checkers import Violation
from tests.simulation.links import Weather
from tests.simulation.story import Outcome, Story
from tests.simulation.world import SimulatedNode, World
from tests.support.node_process import ROOT


@pytest.mark.parametrize("loss", [0.0, 0.2])
@pytest.mark.parametrize(("nodes", "seeds"), [(3, 8), (5, 5), (9, 3), (24, 1)])
def test_clusters_notice_what_happens_and_agree_again(nodes: int, seeds: int, loss: float) -> None:
    for seed in range(seeds):
        _, result, _ = run(seed, nodes, loss)
        assert isinstance(result, Outcome), f"{result}\n{replay(seed, nodes, loss)}"


@pytest.mark.parametrize(
    ("config", "complaint"),
    [
        (SwimConfig(period_seconds=20.0), "not yet SUSPECT"),
        (SwimConfig(suspicion_seconds=12.0), "not yet DEAD"),
        (SwimConfig(reconnect_seconds=1e6, exchange_seconds=1e6), "after all was mended"),
    ],
)
def test_clusters_that_are_slow_or_never_meet_again_would_be_found(config: SwimConfig, complaint: str) -> None:
    assert any(complaint in violation_of(seed, config) for seed in range(12))


def violation_of(seed: int, config: SwimConfig) -> str:
    try:
        Story(seed, 5, 0.0, config).tell()
    except Violation as violation:
        return str(violation)
    return ""


def test_nodes_that_are_far_apart_do_not_suspect_each_other() -> None:
    """Their answers take longer than the pings of a probe: that is measured once, and waited for from then on."""
    world = World(7, 5, Weather(min_delay_seconds=0.35))
    suspected: list[float] = []

    def note(_: SimulatedNode, event: GossipEvent) -> None:
        if isinstance(event, MemberChanged) and event.member.status is MemberStatus.SUSPECT:
            suspected.append(world.now)

    world.on_event = note
    for node in world.nodes:
        world.start(node)
    world.run(120.0)
    assert all(len(node.swim.members) == 4 for node in world.nodes if node.swim)
    assert max(suspected, default=0.0) < 20.0
    world.crash(world.nodes[0])
    world.run(130.0)
    assert suspected[-1] > 120.0, "who is gone is still noticed"


def test_a_seed_tells_the_same_story_in_every_process() -> None:
    """Or a failure could not be had again. Hashes of bytes differ between processes: no order may come from them."""
    script = "from tests.simulation.story import Story; print(Story(7, 12, 0.2).tell())"
    told = {
        subprocess.run(
            [sys.executable, "-c", script],
            cwd=ROOT,
            env=os.environ | {"PYTHONHASHSEED": seed},
            check=True,
            capture_output=True,
            text=True,
        ).stdout
        for seed in ("1", "2")
    }
    assert len(told) == 1
    assert "datagrams=" in told.pop()
