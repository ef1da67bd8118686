"""Runs the gossip agent in the steward, configured from the node's options, keys and stores.

This module is imported only if CLUSTER_SECRET is set, because the QUIC library is slow to load.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import os
import socket
from collections import Counter
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import partial

from django.db import Error

from anvil_durability.cluster.membership import ClusterFiles
from anvil_durability.cluster.revocations import Revocations
from anvil_durability.databases.in_thread import in_thread
from anvil_durability.durable_files import write_private
from anvil_durability.node_state.primary_store import find_layout
from anvil_durability.node_state.stores import load_identity
from anvil_durability.storage_layout import StorageLayout
from anvil_site import __version__
from anvil_site.configuration.options import Options
from anvil_site.node.cluster.health.monitor import HealthMonitor
from anvil_site.node.cluster.invalidation_broadcast import InvalidationBroadcast, unpack_notices
from anvil_site.node.cluster.live_secrets import LiveSecrets
from anvil_site.node.cluster.membership import Membership, join_wait_reason
from anvil_site.node.cluster.membership_feed import MembershipFeed, feed_path
from anvil_site.node.cluster.registered_nodes import POLL_INTERVAL_SECONDS, RegisteredNodes
from anvil_site.node.processes.running_node import RunningNode
from control.services.topology import clock_skew
from dataplane.tasks.registry import PeriodicJob
from dataplane.telemetry import metrics
from dataplane.transport.base import known_spaces
from dataplane.transport.local import LocalTransport
from gossip.addresses import ClusterAddress, parse_cluster_address
from gossip.agent import GossipAgent, JoinSettings
from gossip.cluster_secret import derive
from gossip.core.codec import MAX_PAYLOAD_BYTES
from gossip.core.metadata import MemberMetadata
from gossip.discovery.kubernetes import KubernetesDiscovery
from gossip.discovery.mdns import MdnsDiscovery
from gossip.identity import NodeKey
from gossip.join_loop import DiscoverySource
from gossip.view import MembershipView

logger = logging.getLogger("anvil_site.node.cluster.gossip_agent")

PUBLISH_INTERVAL_SECONDS = 30.0
SAVE_INTERVAL_SECONDS = 5.0
"""The interval at which member addresses are saved, if they have changed."""
METRICS_INTERVAL_SECONDS = 5.0
REMOVED_INTERVAL_SECONDS = 1.0
NAMES_INTERVAL_SECONDS = 1.0
DISCOVERY_RETRY_SECONDS = 30.0
MAX_SAVED_MEMBERS = 64
"""The maximum number of member addresses saved across restarts. One reachable member is enough to rejoin."""
_COUNTERS = {"bytes": metrics.GOSSIP_BYTES, "refused": metrics.GOSSIP_REFUSED, "changes": metrics.GOSSIP_CHANGES}
_STEPS = 100
"""The number of steps to which free space is rounded, because every change is gossiped to all members."""


@asynccontextmanager
async def open_cluster(
    options: Options,
    node: RunningNode,
    transport: LocalTransport,
    membership: Membership,
    *,
    secrets: LiveSecrets,
    gossip_fd: int,
    stop: asyncio.Event,
) -> AsyncIterator[Sequence[PeriodicJob]]:
    """Run the gossip agent, keep `membership` up to date, and yield the related periodic jobs.

    The agent leaves the cluster as soon as `stop` is set, so that peers do not wait for this node while it drains.
    """
    layout = find_layout(options.storage_paths)
    feed, saved = MembershipFeed(), SavedMembers(layout)

    def show(view: MembershipView) -> None:
        for publish in (membership.show, feed.show, saved.show):
            publish(view)

    health = HealthMonitor(node.node_id, secrets, layout if node.is_member else None, show)
    registered = await _load_registered_nodes(node, health.show)
    derived = [derive(secret) for secret in secrets.accepted]
    watched = _discovery_sources(options, node, [secret.name for secret in derived])
    sources: list[DiscoverySource] = [lambda: _seed_addresses(options), saved, registered, *watched]
    config = JoinSettings(NodeKey(load_identity(layout).private_key), derived, sources, bool(join_wait_reason(options)))
    metadata = MemberMetadata(node.cluster_addresses, options.region, options.cell or "", __version__)
    udp = socket.socket(fileno=gossip_fd)
    receive = partial(_publish_notices, feed)
    agent = GossipAgent(config, await _with_space(metadata, transport), udp, registered.show, receive)
    secrets.subscribe(lambda accepted: agent.set_secrets([derive(secret) for secret in accepted]))

    def broadcast(payload: bytes) -> None:
        receive(payload)
        agent.broadcast(payload)

    invalidations = InvalidationBroadcast(node.socket_dir, broadcast, MAX_PAYLOAD_BYTES)

    async def publish() -> None:
        agent.set_metadata(await _with_space(metadata, transport))

    measure_clock = partial(_measure_clock, node.node_id)
    async with invalidations.listening(), feed.serving(feed_path(node.socket_dir)), asyncio.TaskGroup() as tasks:
        tasks.create_task(agent.run(stop), name="gossip")
        watching = [
            tasks.create_task(_run_discovery(each, agent.look_now), name=type(each).__name__) for each in watched
        ]
        watching.append(tasks.create_task(health.run(agent), name="health"))
        try:
            yield (
                PeriodicJob("name-members", health.load_names, NAMES_INTERVAL_SECONDS, is_aligned=True),
                PeriodicJob("tell-members", publish, PUBLISH_INTERVAL_SECONDS),
                PeriodicJob("find-members", partial(registered.look, agent.look_now), POLL_INTERVAL_SECONDS),
                *([_refusal_job(agent, layout)] if node.is_member else []),
                PeriodicJob("remember-members", saved.write, SAVE_INTERVAL_SECONDS, is_aligned=True),
                PeriodicJob("count-gossip", GossipMetrics(agent).run, METRICS_INTERVAL_SECONDS, is_aligned=True),
                PeriodicJob("measure-clock", measure_clock, clock_skew.INTERVAL_SECONDS, is_aligned=True),
            )
        finally:
            for task in watching:
                task.cancel()


def _publish_notices(feed: MembershipFeed, payload: bytes) -> None:
    feed.publish_invalidations(unpack_notices(payload))


def _refusal_job(agent: GossipAgent, layout: StorageLayout) -> PeriodicJob:
    refuse = partial(_refuse_removed, agent, layout)
    return PeriodicJob("refuse-removed", refuse, REMOVED_INTERVAL_SECONDS, is_aligned=True)


async def _refuse_removed(agent: GossipAgent, layout: StorageLayout) -> None:
    with contextlib.suppress(OSError):  # The monitor of the primary store reports its faults.
        agent.set_removed((await asyncio.to_thread(Revocations.load, ClusterFiles(layout))).node_ids)


async def _measure_clock(node_id: str) -> None:
    metrics.CLOCK_OFFSET_SECONDS.set(await in_thread(clock_skew.measure, node_id))


async def _load_registered_nodes(node: RunningNode, publish: Callable[[MembershipView], None]) -> RegisteredNodes:
    """Return the source of registered nodes after its first lookup, because workers start serving with the peers that
    the first join attempt reaches.
    """
    registered = RegisteredNodes(node.region, node.node_id, publish)
    with contextlib.suppress(Error):
        await registered.look(lambda: None)
    return registered


def _discovery_sources(
    options: Options, node: RunningNode, clusters: Sequence[str]
) -> Sequence[MdnsDiscovery | KubernetesDiscovery]:
    """Return the enabled mDNS and Kubernetes discovery sources. `clusters` lists the public names of the secrets."""
    watched: list[MdnsDiscovery | KubernetesDiscovery] = []
    # An embedded database cannot be shared, so such a node is not advertised by mDNS.
    if options.enable_mdns and not node.embedded_database:
        advertised = [parse_cluster_address(text) for text in node.cluster_addresses]
        watched.append(MdnsDiscovery(node.node_id, clusters, advertised, options.cluster_listen))
    if options.cluster_kubernetes_selector is not None:
        watched.append(
            KubernetesDiscovery(options.cluster_kubernetes_selector, options.cluster_listen.port, os.environ)
        )
    return watched


async def _run_discovery(source: MdnsDiscovery | KubernetesDiscovery, on_found: Callable[[], None]) -> None:
    """Run a discovery source and restart it on any error, so that bad external input cannot stop other work."""
    while True:
        try:
            return await source.run(on_found)
        except Exception:
            logger.exception("Node discovery failed", extra={"source": type(source).__name__})
            await asyncio.sleep(DISCOVERY_RETRY_SECONDS)


def _seed_addresses(options: Options) -> Sequence[ClusterAddress]:
    """Return the seed addresses from BOOTSTRAP_ADDRS and CLUSTER_DNS_NAME."""
    if options.cluster_dns_name is None:
        return options.bootstrap_addrs
    return (*options.bootstrap_addrs, ClusterAddress("dns", options.cluster_dns_name, options.cluster_listen.port))


async def _with_space(metadata: MemberMetadata, transport: LocalTransport) -> MemberMetadata:
    spaces = known_spaces(await transport.spaces())
    # Stores on the same drive share its space.
    drives = {space.device or -number: space for number, space in spaces.items()}
    capacity = sum(space.total_bytes for space in drives.values())
    step = max(1, capacity // _STEPS)
    free = sum(space.free_bytes for space in drives.values()) // step * step
    return replace(metadata, stores=len(spaces), capacity_bytes=capacity, free_bytes=free)


class SavedMembers:
    """A discovery source that saves the members' addresses across restarts of this node."""

    def __init__(self, layout: StorageLayout) -> None:
        self._path = layout.known_members
        self._written = self._addresses = self._read()

    def __call__(self) -> Sequence[ClusterAddress]:
        return [parse_cluster_address(text) for text in self._addresses]

    def show(self, view: MembershipView) -> None:
        present = [member.addresses[0] for member in view.members[1:] if member.is_present and member.addresses]
        if present:
            self._addresses = sorted(present)[:MAX_SAVED_MEMBERS]

    async def write(self) -> None:
        if self._addresses != self._written:
            content = json.dumps(self._addresses, indent=1).encode() + b"\n"
            await asyncio.to_thread(write_private, self._path, content)
            self._written = self._addresses

    def _read(self) -> list[str]:
        try:
            texts = json.loads(self._path.read_bytes())
            return [text for text in texts if parse_cluster_address(text)][:MAX_SAVED_MEMBERS]
        except FileNotFoundError:
            return []
        except (OSError, ValueError, TypeError) as error:
            logger.warning("Cannot read the member list", extra={"path": str(self._path), "reason": str(error)})
            return []


class GossipMetrics:
    """Exports the gossip agent's counters to the node's metrics."""

    def __init__(self, agent: GossipAgent) -> None:
        self._agent = agent
        self._before: Counter[tuple[str, str]] = Counter()

    async def run(self) -> None:
        now = self._agent.counts()
        for (what, label), count in (now - self._before).items():
            _COUNTERS[what].labels(label).inc(count)
        self._before = now
