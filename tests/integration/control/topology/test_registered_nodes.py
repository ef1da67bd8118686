"""Nodes find each other in the global database, and say who lives there and is not reached."""

from __future__ import annotations

import logging
from datetime import timedelta

import pytest
from django.db.models import F

from anvil_durability.databases.in_thread import in_thread
from anvil_site.node.cluster.registered_nodes import RegisteredNodes
from control.models import Region, Store
from control.services.origin import AuditOrigin
from control.services.topology import node_lifecycle, regions
from control.services.topology.nodes import register_node, register_store
from control.services.topology.stores import record_heartbeat
from dataplane.transport.base import StoreSpace
from gossip.view import MembershipView, MemberView


def address(name: str) -> str:
    return f"/dns4/{name}/udp/7443/quic-v1"


def join(name: str, region: Region, origin: AuditOrigin, *addresses: str) -> None:
    """As a start does it, with one store."""
    node = register_node(name, region=region.name, origin=origin, cluster_addresses=addresses)
    see(register_store(f"store-{name}", node=node, origin=origin), region)


def see(number: int, region: Region) -> None:
    """As a node that works does it every minute."""
    record_heartbeat({number: StoreSpace(100, 50)}, region=region.name)


def view(*members: str) -> MembershipView:
    return MembershipView(
        tuple(MemberView(name, "alive", 0.0, (address(name),), "", "", "1", 1, 0, 0) for name in members)
    )


@pytest.fixture
def nodes(region: Region, origin: AuditOrigin) -> None:
    for name in ("me", "b", "c"):
        join(name, region, origin, address(name), "/ip9/of-a-later-version")
    join("alone", region, origin)
    join("elsewhere", regions.create("europe", origin=origin), origin, address("elsewhere"))
    for name in ("gone", "removed"):
        join(name, region, origin, address(name))
    Store.objects.filter(node__node_id="gone").update(last_seen_at=F("last_seen_at") - timedelta(minutes=4))
    node = node_lifecycle.get_node("removed")
    node_lifecycle.drain(node, force=True, origin=origin)
    Store.objects.filter(node=node).update(state="removed")
    node_lifecycle.remove(node, origin=origin)


@pytest.mark.usefixtures("nodes")
async def test_registered_nodes_outside_the_membership_are_offered_as_peers(region: Region) -> None:
    registered, found = RegisteredNodes(region.name, "me", lambda _: None), list[int]()
    for _ in range(3):
        await registered.look(lambda: found.append(len(registered())))
    assert found == [2], "said once"
    assert sorted(map(str, registered())) == [address("b"), address("c")]
    registered.show(view("me", "b"))
    assert list(map(str, registered())) == [address("c")]


@pytest.mark.usefixtures("nodes")
async def test_a_live_but_unreachable_node_is_reported(region: Region, caplog: pytest.LogCaptureFixture) -> None:
    shown: list[MembershipView] = []
    registered = RegisteredNodes(region.name, "me", shown.append)
    registered.show(view("me"))
    with caplog.at_level(logging.WARNING):
        for _ in range(3):
            await registered.look(lambda: None)
        assert not shown[-1].apart, "neither has been seen since: they may have ended"
        number = await in_thread(lambda: Store.objects.get(node__node_id="c").number)
        await in_thread(lambda: see(number, region))
        for _ in range(3):
            await registered.look(lambda: None)
    assert shown[-1].apart == ("c",)
    assert [record.addresses[0] for record in caplog.records] == [address("c")]  # type: ignore[attr-defined]
    registered.show(view("me", "c"))
    assert not shown[-1].apart
