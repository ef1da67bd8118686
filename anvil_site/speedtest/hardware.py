"""Asks the region's nodes to test their drives and links, one at a time so that the tests do not compete."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from contextlib import AsyncExitStack
from typing import NamedTuple

from anvil_site.configuration.options import Options
from anvil_site.node.cluster.live_secrets import open_secrets
from anvil_site.node.cluster.membership import Membership
from anvil_site.node.cluster.node_calls import NodeCallFailed, NodeCalls
from anvil_site.node.processes.running_node import RunningNode
from anvil_site.speedtest.node_tests import serve_tests
from anvil_site.speedtest.results import Measurement
from control.deployment import get_deployment
from control.iam.minio.cluster import ClusterView


class HardwareTest(NamedTuple):
    part: str
    target: str
    node_id: str
    subject: int | str
    """The number of the store, or the ID of the receiving node."""
    obstacle: str = ""
    """The reason why the test cannot run."""


def plan_tests(cluster: ClusterView) -> Iterator[HardwareTest]:
    """Test each drive once. Each node sends to both neighbors in a ring, so the time grows linearly with the nodes."""
    obstacles = dict.fromkeys(cluster.offline_nodes, "a node is down or unreachable")
    tested = set()
    for store in cluster.stores:
        node, drive = store.node.node_id, store.drive or store.store_id
        test = HardwareTest("drive", f"{store.path} on {cluster.names[node]}", node, store.number)
        if store.number in cluster.lost or node in obstacles:
            yield test._replace(obstacle=obstacles.get(node) or f"the store is lost ({cluster.lost[store.number]})")
        elif drive not in tested:
            tested.add(drive)
            yield test
    ring = sorted(cluster.names, key=cluster.names.__getitem__)
    for index, node in enumerate(ring):
        for peer in dict.fromkeys((ring[index - 1], ring[(index + 1) % len(ring)])):
            if peer != node:
                target = f"from {cluster.names[node]} to {cluster.names[peer]}"
                yield HardwareTest("network", target, node, peer, obstacles.get(node) or obstacles.get(peer, ""))


async def run_tests(
    tests: list[HardwareTest], options: Options, node: RunningNode, seconds: float, progress: Callable[[str], None]
) -> list[Measurement]:
    results: list[Measurement] = []
    async with AsyncExitStack() as stack:
        calls = NodeCalls(node.node_id, await stack.enter_async_context(open_secrets(options, node)))
        stack.push_async_callback(calls.close)
        serve_tests(calls, node.stores)
        if (view := await asyncio.to_thread(get_deployment().members)) is not None:
            membership = Membership()
            membership.show(view)
            calls.set_peers(membership.peers)
        for test in tests:
            progress(f"Testing the {test.part} {test.target}")
            results += await _run(calls, test, seconds)
    return results


async def _run(calls: NodeCalls, test: HardwareTest, seconds: float) -> list[Measurement]:
    if test.obstacle:
        return [Measurement(test.part, test.target, error=test.obstacle)]
    try:
        rates = await calls.call(test.node_id, f"test-{test.part}", test.subject, seconds)
    except NodeCallFailed as error:
        return [Measurement(test.part, test.target, error=str(error))]
    return [Measurement(test.part, test.target, name, *rate) for name, rate in rates.items()]
