"""Agents on real sockets: who finds whom, who is kept out, and what is noticed when one goes."""

from __future__ import annotations

import asyncio
import contextlib
import functools
from collections.abc import AsyncIterator

import pytest

from gossip.addresses import ClusterAddress
from gossip.core.metadata import MemberMetadata
from gossip.view import MemberView
from tests.support.gossip_agents import SECRET, AgentProcess
from tests.support.ports import free_ports
from tests.support.waiting import until

OTHER_SECRET = "a secret that another cluster has"


@pytest.fixture
async def agents() -> AsyncIterator[list[AgentProcess]]:
    """Those that a test adds are ended with it."""
    started: list[AgentProcess] = []
    yield started
    for agent in started:
        await agent.end()


async def cluster(agents: list[AgentProcess], size: int) -> list[AgentProcess]:
    """Of which each was told the first one's address only."""
    agents += [AgentProcess().start()]
    agents += [AgentProcess().start([agents[0].address]) for _ in range(size - 1)]
    for agent in agents:
        await agent.sees("alive", *agents)
    return agents


async def test_nodes_discover_all_members_from_one_bootstrap_address(agents: list[AgentProcess]) -> None:
    first, *_ = await cluster(agents, 5)
    assert first.view is not None
    assert first.view.me.node_id == first.id
    assert {member.addresses for member in first.view.members} == {(str(agent.address),) for agent in agents}


async def test_member_metadata_reaches_other_nodes(agents: list[AgentProcess]) -> None:
    first, second = await cluster(agents, 2)

    def shown() -> MemberView:
        assert second.view is not None
        return second.view.members[1]

    before = shown()
    first.agent.set_metadata(MemberMetadata((str(first.address),), "eu", stores=1, capacity_bytes=100, free_bytes=40))
    await until(lambda: shown().free_bytes == 40, "it is known")
    assert shown().since == before.since, "it has been alive for as long as before"


async def test_a_broadcast_reaches_every_other_node_once(agents: list[AgentProcess]) -> None:
    first, *others = await cluster(agents, 4)
    said = [b"%d" % number * 100 for number in range(5)]
    for payload in said:
        first.agent.broadcast(payload)
    for other in others:
        await until(lambda other=other: sorted(other.heard) == said, "it has heard all")
    assert not first.heard


async def test_a_node_with_another_secret_cannot_join_or_see_members(agents: list[AgentProcess]) -> None:
    first, second = await cluster(agents, 2)
    stranger = AgentProcess(OTHER_SECRET).start([first.address, second.address], must_join=True)
    agents.append(stranger)
    await until(lambda: stranger.view and "rejected this node's CLUSTER_SECRET" in stranger.view.waiting)
    assert stranger.states() == {stranger.id: "alive"}
    for agent in (first, second):
        await until(lambda agent=agent: agent.agent.counts()["refused", "connection"], "it is noticed")
    assert stranger.id not in first.states() | second.states()


async def test_the_secret_can_be_rotated_node_by_node(agents: list[AgentProcess]) -> None:
    old, both = AgentProcess(SECRET).start(), AgentProcess(OTHER_SECRET, SECRET)
    agents += [old, both.start([old.address])]
    await old.sees("alive", both)
    await old.leave()
    new = AgentProcess(OTHER_SECRET)
    agents.append(new.start([both.address]))
    await both.sees("alive", new)
    await new.sees("left", old)


async def test_a_removed_node_is_ignored_until_it_is_readmitted(agents: list[AgentProcess]) -> None:
    first, removed = await cluster(agents, 2)
    first.agent.set_removed(frozenset({removed.id}))
    removed.agent.broadcast(b"ignored")
    await first.sees("left", removed)
    await removed.sees("suspect", first)
    assert not first.heard
    first.agent.set_removed(frozenset())
    await first.sees("alive", removed)


async def test_a_crashed_node_is_suspected_and_then_declared_dead(agents: list[AgentProcess]) -> None:
    first, second, gone = await cluster(agents, 3)
    await gone.end()
    for agent in (first, second):
        await until(lambda agent=agent: agent.agent.counts()["changes", "suspected"] == 1, "it is suspected")
    for agent in (first, second):
        await agent.sees("dead", gone)
    assert first.agent.counts()["changes", "died"] == 1


async def test_a_node_that_leaves_is_marked_as_left_without_suspicion(agents: list[AgentProcess]) -> None:
    first, second, leaving = await cluster(agents, 3)
    await leaving.leave()
    for agent in (first, second):
        await agent.sees("left", leaving)
    assert [first.agent.counts()["changes", change] for change in ("joined", "suspected", "left")] == [2, 0, 1]


async def test_a_node_restarted_on_another_port_keeps_its_identity(agents: list[AgentProcess]) -> None:
    first, second, restarted = await cluster(agents, 3)
    await restarted.end()
    again = AgentProcess(key=restarted.key).start([second.address])
    agents.append(again)
    for agent in (first, second):
        await until(functools.partial(agent.reaches, again), "the new address is known")
        assert len(agent.states()) == 3


async def test_a_node_that_must_join_waits_for_a_peer(agents: list[AgentProcess]) -> None:
    """All nodes may be given the same addresses, their own among them."""
    nobody = ClusterAddress("ip4", "127.0.0.1", free_ports(1)[0])
    known = [nobody]
    waiting = AgentProcess().start(known, must_join=True)
    agents.append(waiting)
    known.append(waiting.address)
    await until(lambda: waiting.view and "this is the node itself" in waiting.view.waiting, "it says why it waits")
    assert waiting.view is not None
    assert f"{nobody}: no answer" in waiting.view.waiting
    agents.append(other := AgentProcess().start([waiting.address]))
    await waiting.sees("alive", other)
    await until(lambda: waiting.view is not None and not waiting.view.waiting, "it may serve")


async def test_two_separately_formed_clusters_merge(agents: list[AgentProcess]) -> None:
    """Nodes started at once may each find another one first."""
    one, two = AgentProcess().start(), AgentProcess().start()
    known: list[ClusterAddress] = [one.address]
    agents += [one, two, AgentProcess().start(known), AgentProcess().start([two.address])]
    await one.sees("alive", agents[2])
    await two.sees("alive", agents[3])
    known.append(two.address)
    agents[2].agent.look_now()
    for agent in agents:
        await agent.sees("alive", *agents)


async def test_malformed_datagrams_are_ignored(agents: list[AgentProcess]) -> None:
    first, second = await cluster(agents, 2)
    loop = asyncio.get_running_loop()
    noise, _ = await loop.create_datagram_endpoint(
        asyncio.DatagramProtocol, remote_addr=(first.address.host, first.address.port)
    )
    with contextlib.closing(noise):
        for size in (0, 1, 20, 1200, 1400):
            for head in (0x00, 0x40, 0xC0, 0xC3, 0xFF):
                noise.sendto(bytes([head, 0, 0, 0, 1, 8]) + b"x" * size)
    agents.append(third := AgentProcess().start([first.address]))
    for agent in (first, second):
        await agent.sees("alive", third)
