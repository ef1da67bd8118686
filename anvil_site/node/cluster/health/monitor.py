"""Runs the probes in the steward, shares their results by gossip, and adds the verdict to each membership view."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Mapping
from dataclasses import replace

from anvil_durability.databases.in_thread import in_thread
from anvil_durability.storage_layout import StorageLayout
from anvil_site.node.cluster.health.database_ports import DatabasePorts
from anvil_site.node.cluster.health.machine import MachineProbe
from anvil_site.node.cluster.health.path_probe import PathProbe
from anvil_site.node.cluster.health.probe_schedule import ProbeSchedule, alarm_delay_seconds, turn_of
from anvil_site.node.cluster.health.traffic import TrafficMeter
from anvil_site.node.cluster.live_secrets import LiveSecrets
from anvil_site.node.cluster.membership import to_peer
from control.services.topology.node_names import names_by_id
from dataplane.contracts.storage import Peer
from dataplane.runtime.clock import seconds_to_next_multiple
from dataplane.tasks.waiting import pause
from dataplane.transport.peers.auth import PeerKeys
from dataplane.transport.peers.link import PeerSession
from gossip.agent import GossipAgent
from gossip.health.impairment import Impairment
from gossip.health.report import HealthReport, pack_report, path_key, probe_interval_factor, unpack_report
from gossip.health.verdict import MIN_NODES, Verdict, decide
from gossip.view import MembershipView

logger = logging.getLogger("anvil_site.node.cluster.health.monitor")

_ROUND_SECONDS = 0.5
_QUICK_ROUND_SECONDS = 0.1
"""Quick rounds after an alarm make up for the time that it took to start the probes."""
_QUICK_SECONDS = 15.0


class HealthMonitor:
    def __init__(
        self,
        node_id: str,
        secrets: LiveSecrets,
        layout: StorageLayout | None,
        on_view: Callable[[MembershipView], None],
    ) -> None:
        """`layout` is the primary store of a member of a self-managed cluster."""
        self._node_id = node_id
        self._secrets = secrets
        self._machine = MachineProbe(layout)
        self._database_ports = DatabasePorts(layout)
        self._on_view = on_view
        self._view: MembershipView | None = None
        self._names: Mapping[str, str] = {}
        self._probes: dict[Peer, tuple[PathProbe, asyncio.Task[None]]] = {}
        self._is_changing = False
        self._alarm = asyncio.Event()
        """Set while any node reports a slow probe."""
        self._suspicion = asyncio.Event()
        """Set by what may raise the alarm, which must not wait for the next round."""
        self._quick_until = 0.0
        self._ranks: Mapping[str, int] = {}
        self._traffic = TrafficMeter()
        self._verdict = Verdict()
        self._impairments: tuple[Impairment, ...] = ()

    def show(self, view: MembershipView) -> None:
        self._view = view
        self._suspect()  # A new view may bring another node's report.
        self._on_view(replace(view, impairments=self._impairments, names=self._names))

    async def load_names(self) -> None:
        """Look up the names of new members, which must be known once the database is unreachable."""
        members = self._view.members if self._view is not None else ()
        if any(member.is_present and member.node_id not in self._names for member in members):
            self._names = await in_thread(names_by_id, [member.node_id for member in members])
            assert self._view is not None
            self.show(self._view)

    async def run(self, agent: GossipAgent) -> None:
        """Measure and decide until cancelled."""
        session = PeerSession(PeerKeys(self._secrets.accepted), self._node_id)
        self._secrets.subscribe(session.set_secrets, session.is_draining)
        try:
            with self._machine.running(), self._database_ports.running():
                async with asyncio.TaskGroup() as tasks:
                    while True:
                        await self._await_round()
                        agent.set_extension(pack_report(self._report()))
                        self._is_changing = any(probe.is_changing for probe, _ in self._probes.values())
                        self._set_peers(self._decide(agent.extensions()), session, tasks)
        finally:
            await session.close()

    def _suspect(self) -> None:
        if not self._alarm.is_set():
            self._suspicion.set()

    async def _await_round(self) -> None:
        quick_seconds = min(_QUICK_ROUND_SECONDS * probe_interval_factor(len(self._probes)), _ROUND_SECONDS)
        seconds = quick_seconds if time.monotonic() < self._quick_until else _ROUND_SECONDS
        await pause(self._suspicion, seconds_to_next_multiple(seconds))
        self._suspicion.clear()

    def _report(self) -> HealthReport:
        probes = {path_key(peer.node_id): probe for peer, (probe, _) in self._probes.items()}
        measured = self._traffic.with_traffic(
            {key: probe.quality for key, probe in probes.items()}, {key: probe.host for key, probe in probes.items()}
        )
        paths = {key: probe.remember_fullness(measured[key], len(probes)) for key, probe in probes.items()}
        return HealthReport(paths, self._machine.flush, self._machine.scheduling)

    def _decide(self, extensions: Mapping[str, bytes]) -> set[Peer]:
        """Publish the next verdict, and return the peers that take part in it."""
        if (view := self._view) is None:
            return set()
        members = [member for member in view.members if member.region == view.me.region]
        reports = {
            member.node_id: report
            for member in members
            if member.is_present and (report := unpack_report(extensions.get(member.node_id, b""))) is not None
        }
        self._ranks = {node: rank for rank, node in enumerate(sorted(reports))}
        if not any(report.has_slow_probe for report in reports.values()):
            self._alarm.clear()
        elif not self._alarm.is_set():
            self._alarm.set()
            self._quick_until = time.monotonic() + _QUICK_SECONDS
        self._verdict = decide(self._verdict, reports, time.monotonic())
        impairments = tuple(
            replace(each, names=tuple(self._names.get(node, node) for node in each.nodes))
            for each in self._verdict.impairments
        )
        if impairments != self._impairments:
            previous, self._impairments = self._impairments, impairments
            self.show(view)
            _log_changes(previous, impairments)
        peers = {replace(to_peer(member), suspect=False) for member in members[1:] if member.node_id in reports}
        return peers if len(reports) >= MIN_NODES else set()

    def _set_peers(self, peers: set[Peer], session: PeerSession, tasks: asyncio.TaskGroup) -> None:
        for peer in self._probes.keys() - peers:
            self._probes.pop(peer)[1].cancel()
        for peer in peers - self._probes.keys():
            probe = PathProbe(session, peer, self._suspect)
            self._probes[peer] = probe, tasks.create_task(self._keep_probing(probe), name="probe")

    async def _keep_probing(self, probe: PathProbe) -> None:
        """Probe one path. While any path changes, all but the full ones are probed alike, to be comparable."""
        schedule = ProbeSchedule()
        try:
            while True:
                began, was_checked = time.monotonic(), False
                try:
                    was_checked = await self._check_or_probe(probe, schedule)
                except Exception:  # A failed measurement must not stop gossip and the background jobs.
                    logger.exception("Cannot probe a node", extra={"node_id": probe.peer.node_id})
                seconds = time.monotonic() - began
                is_urgent = probe.is_changing or (self._is_changing and not probe.is_full)
                pause_seconds = schedule.pause_seconds(len(self._probes), seconds, is_urgent=is_urgent)
                if not was_checked:
                    await asyncio.sleep(pause_seconds)
                    continue
                await pause(self._alarm, pause_seconds)
                if self._alarm.is_set():
                    await asyncio.sleep(alarm_delay_seconds(len(self._probes)))
        finally:
            probe.close()

    async def _check_or_probe(self, probe: PathProbe, schedule: ProbeSchedule) -> bool:
        """Take the path's next sample, and return whether a check was enough."""
        node_id = probe.peer.node_id
        database = self._database_ports.doubtful(self._names.get(node_id, ""), probe.peer)
        turn = turn_of(self._ranks.get(self._node_id, 0), self._ranks.get(node_id, 0))
        size = schedule.check_bytes(len(self._probes), turn, time.time())
        if not (self._alarm.is_set() or self._is_changing or database) and await probe.check(size):
            return True
        await probe.measure(thoroughly=self._is_changing, also_needs=database)
        return False


def _log_changes(previous: tuple[Impairment, ...], current: tuple[Impairment, ...]) -> None:
    for each in current:
        if all(each.nodes != other.nodes for other in previous):
            logger.warning("Node or link is impaired", extra={"nodes": each.names, "cause": each.cause.value})
    for each in previous:
        if all(each.nodes != other.nodes for other in current):
            logger.info("Node or link is no longer impaired", extra={"nodes": each.names})
