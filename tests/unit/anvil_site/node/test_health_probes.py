"""The probes tell a faulty machine from one that is busy or has restarted, and their traffic is bounded."""

from __future__ import annotations

import math
import os
import socket
from collections.abc import AsyncIterator
from contextlib import ExitStack
from itertools import pairwise, permutations
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest

from anvil_durability.block_devices import IoCounters
from anvil_durability.storage_layout import StorageLayout
from anvil_site.node.cluster.health import machine, path_probe, traffic
from anvil_site.node.cluster.health.probe_schedule import ProbeSchedule, turn_of
from anvil_site.node.cluster.health.tcp_statistics import TcpConnection, TcpStatistics, all_connections
from gossip.health.report import (
    FULL_BYTES_PER_SECOND,
    GOOD_SECONDS,
    PROBE_BYTES,
    SLOW_SECONDS,
    SMALL_PROBE_BYTES,
    HealthReport,
    PathQuality,
    pack_report,
    unpack_report,
)
from tests.support.peers import PeerNode, running_region


class SimulatedMachine:
    """A probe with a simulated clock and drive."""

    def __init__(self, root: Path, monkeypatch: pytest.MonkeyPatch, requests_per_second: int = 0) -> None:
        self.now = self.read_seconds = self.drive_utilization = 0.0
        self.runnable_tasks = 0
        self._flush_seconds = 0.0
        layout = StorageLayout(root)
        layout.run.mkdir()
        layout.control_file.parent.mkdir(parents=True)
        layout.control_file.touch()
        monkeypatch.setattr(machine, "time", SimpleNamespace(monotonic=lambda: self.now))
        monkeypatch.setattr(
            machine, "os", SimpleNamespace(**vars(os) | {"write": lambda *_: self.run(self._flush_seconds)})
        )
        monkeypatch.setattr(
            machine,
            "io_counters",
            lambda _: IoCounters(
                int(self.now * requests_per_second), 0, self.now * self.drive_utilization, in_flight=1
            ),
        )
        monkeypatch.setattr(machine, "_read", self._read)
        self.probe = machine.MachineProbe(layout)

    def _read(self, path: str) -> str:
        self.now += self.read_seconds
        return f"0.00 0.00 0.00 {self.runnable_tasks}/9999 1" if path == "/proc/loadavg" else ""

    def run(self, seconds: float, delay_seconds: float = 0.0) -> None:
        for _ in range(int(2 * seconds)):
            self.now += 0.5 + delay_seconds
            self.probe.measure_scheduling()

    def is_slow_after_flush(self, seconds: float) -> bool:
        self._flush_seconds = seconds
        self.probe.measure_flush()
        self.run(1)
        assert self.probe.flush is not None
        return self.probe.flush.seconds >= SLOW_SECONDS


@pytest.mark.parametrize(
    ("flushes", "requests_per_second", "expected"),
    [
        pytest.param([0.5] * 8, 5, True, id="slow"),
        pytest.param([5, 5], 1, True, id="very slow"),
        pytest.param([0.5] * 30, 100, False, id="busy hard drive"),
        pytest.param([0.5] * 5, 5, False, id="briefly slow"),
        pytest.param([10], 5, False, id="one stall that has ended"),
    ],
)
def test_only_a_faulty_drive_is_slow(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, flushes: list[float], requests_per_second: int, expected: bool
) -> None:
    simulated = SimulatedMachine(tmp_path, monkeypatch, requests_per_second)
    assert any(map(simulated.is_slow_after_flush, flushes)) == expected


@pytest.mark.parametrize(
    ("utilization", "requests_per_second", "expected"),
    [
        pytest.param(1.0, 5, True, id="slow"),
        pytest.param(1.0, 100, False, id="busy hard drive"),
        pytest.param(0.05, 20, False, id="quick requests"),
        pytest.param(0.0, 0, False, id="no requests reach it"),
    ],
)
def test_with_long_run_queues_the_counters_of_the_drive_decide(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, utilization: float, requests_per_second: int, expected: bool
) -> None:
    simulated = SimulatedMachine(tmp_path, monkeypatch, requests_per_second)
    simulated.runnable_tasks, simulated.drive_utilization = 5000, utilization
    assert any(map(simulated.is_slow_after_flush, [0.5] * 10)) == expected


@pytest.mark.parametrize(
    ("requests_per_second", "stall_seconds", "is_hung"),
    [
        (0, 4, True),
        (5, 10, False),
        (5, 12, True),
        (None, 10, False),
        (None, 12, True),
        (100, 20, False),
        (100, 30, True),
    ],
)
def test_the_more_a_drive_completes_the_longer_it_may_stall_before_it_counts_as_hung(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, requests_per_second: int | None, stall_seconds: int, is_hung: bool
) -> None:
    simulated, reported = SimulatedMachine(tmp_path, monkeypatch, requests_per_second or 0), []
    if requests_per_second is None:
        monkeypatch.setattr(machine, "io_counters", lambda _: None)

    def stall(*_: object) -> None:
        simulated.run(stall_seconds)
        reported.append(simulated.probe.flush)

    monkeypatch.setattr(machine.os, "write", stall)
    simulated.probe.measure_flush()
    assert (reported[0].seconds, reported[0].is_hung) == (stall_seconds, is_hung)


@pytest.mark.parametrize("cause", ["fstrim", "fsfreeze"])
def test_maintenance_of_a_working_drive_is_no_quick_hang(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, cause: str
) -> None:
    simulated, reported, is_trimming = SimulatedMachine(tmp_path, monkeypatch), [], int(cause == "fstrim")
    monkeypatch.setattr(
        machine,
        "io_counters",
        lambda _: IoCounters(0, 0, 0, in_flight=is_trimming, discards=int(simulated.now) * is_trimming),
    )

    def stall(*_: object) -> None:
        simulated.run(6)
        reported.append(simulated.probe.flush)

    monkeypatch.setattr(machine.os, "write", stall)
    simulated.probe.measure_flush()
    assert (reported[0].seconds, reported[0].is_hung) == (6, False)


def test_the_work_of_the_probe_is_no_scheduling_delay(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    simulated = SimulatedMachine(tmp_path, monkeypatch)
    simulated.read_seconds = 0.2
    simulated.run(5)
    assert simulated.probe.scheduling.seconds == pytest.approx(0)
    simulated.run(5, delay_seconds=0.3)
    assert simulated.probe.scheduling.seconds == pytest.approx(0.3)


@pytest.mark.parametrize("peers", [4, 15, 100])
def test_probes_that_never_agree_cause_bounded_traffic(peers: int) -> None:
    schedule = ProbeSchedule()
    pauses = [schedule.pause_seconds(peers, 0, is_urgent=True) for _ in range(5000)]
    assert peers * PROBE_BYTES * len(pauses) / sum(pauses) < 500_000
    for _ in range(20):
        schedule.pause_seconds(peers, 0, is_urgent=False)
    assert [schedule.pause_seconds(peers, 0, is_urgent=True) for _ in range(3)] == pauses[:3]


def test_traffic_within_the_machine_does_not_fill_its_links(monkeypatch: pytest.MonkeyPatch) -> None:
    """A quiet path is credited with half of the other's traffic, and with more only if there are clients."""

    def without_other_machines() -> dict[TcpConnection, TcpStatistics]:
        return {key: value for key, value in all_connections().items() if key.host.startswith("127.")}

    monkeypatch.setattr(traffic, "all_connections", without_other_machines)
    monkeypatch.setattr(traffic, "_ROUND_SECONDS", 0.0)
    slow, meter = PathQuality(1.0, 1.0), traffic.TrafficMeter()
    paths, hosts = {1: slow, 2: slow}, {1: "127.0.83.1", 2: "127.0.83.2"}
    with ExitStack() as stack:
        ends = []
        for host in (hosts[1], "127.0.83.3"):
            server = stack.enter_context(socket.create_server((host, 0)))
            sender = stack.enter_context(socket.create_connection(server.getsockname()))
            ends.append((sender, stack.enter_context(server.accept()[0])))
        meter.with_traffic(paths, hosts)
        for sender, receiver in ends:
            receiver.sendall(bytes(10_000))
            sender.recv(10_000, socket.MSG_WAITALL)
        busy, quiet = meter.with_traffic(paths, hosts).values()
    assert busy.bytes_per_second > 0
    assert quiet.bytes_per_second == pytest.approx(busy.bytes_per_second / 2)


async def test_a_restarted_peer_is_not_blocked(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(path_probe, "_TIMEOUT_SECONDS", 0.1)
    monkeypatch.setattr(path_probe, "_START_SECONDS", 0.0)
    here, peer = (PeerNode(tmp_path / f"n{number}", f"n{number}", [number]) for number in (1, 2))
    async with running_region([here, peer]) as region:
        probe = path_probe.PathProbe(region.session, peer.peer)
        await peer.kill()
        for _ in range(3):
            await probe.measure(thoroughly=False)
        assert probe.quality.seconds == math.inf
        await peer.start()
        await probe.measure(thoroughly=False)
        probe.close()
        assert probe.quality.seconds < SLOW_SECONDS


async def test_a_path_is_blocked_while_another_needed_port_is(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(path_probe, "_START_SECONDS", 0.0)
    here, peer = (PeerNode(tmp_path / f"n{number}", f"n{number}", [number]) for number in (1, 2))
    async with running_region([here, peer]) as region:
        probe = path_probe.PathProbe(region.session, peer.peer)
        with socket.socket() as database:
            database.bind(("127.0.0.1", 0))
            for _ in range(3):
                await probe.measure(thoroughly=False, also_needs=[database.getsockname()])
            assert probe.quality.seconds == math.inf
            database.listen()
            await probe.measure(thoroughly=False, also_needs=[database.getsockname()])
        probe.close()
        assert probe.quality.seconds < SLOW_SECONDS


class SimulatedPath:
    """A probe of a real peer, for which the kernel reports the given time and retransmissions."""

    def __init__(self, probe: path_probe.PathProbe, monkeypatch: pytest.MonkeyPatch) -> None:
        self.probe = probe
        self.microseconds = self._lost = 0
        self.traffic = TcpStatistics(0, 0, 0, 0, 0, 0, 0, 0)
        """The statistics of another connection to the peer."""
        monkeypatch.setattr(traffic, "all_connections", lambda host: {TcpConnection(host, 1, False): self.traffic})
        wait = probe._wait

        async def wait_and_replace(request: Any, connection: Any, before: TcpStatistics) -> TcpStatistics:
            await request
            return (await wait(request, connection, before))._replace(
                busy_microseconds=before.busy_microseconds + self.microseconds,
                receiver_limited_microseconds=before.receiver_limited_microseconds,
                retransmissions=before.retransmissions + self._lost,
                sent_packets=before.sent_packets + 100,
            )

        monkeypatch.setattr(probe, "_wait", wait_and_replace)

    async def is_slow_after(self, probes: int, seconds: float = 0.0, lost_percent: int = 0) -> bool:
        self.microseconds, self._lost = int(seconds * 1e6), lost_percent
        for _ in range(probes):
            await self.probe.measure(thoroughly=True)
        return self.probe.quality.seconds >= SLOW_SECONDS


@pytest.fixture
async def path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[SimulatedPath]:
    here, peer = (PeerNode(tmp_path / f"n{number}", f"n{number}", [number]) for number in (1, 2))
    async with running_region([here, peer]) as region:
        probe = path_probe.PathProbe(region.session, peer.peer)
        yield SimulatedPath(probe, monkeypatch)
        probe.close()


async def test_only_heavy_and_lasting_loss_makes_a_quick_path_slow(path: SimulatedPath) -> None:
    assert not await path.is_slow_after(10, lost_percent=2)
    assert not await path.is_slow_after(3, lost_percent=15)
    assert path.probe.is_changing
    assert await path.is_slow_after(3, lost_percent=15)
    assert not await path.is_slow_after(5)


async def test_a_full_link_is_not_probed_in_a_hurry_and_outlasts_its_traffic(path: SimulatedPath) -> None:
    probe = path.probe

    def is_reported_as_full(quality: PathQuality) -> bool:
        report = unpack_report(pack_report(HealthReport({1: probe.remember_fullness(quality, 2)})))
        return report is not None and report.paths[1].bytes_per_second >= FULL_BYTES_PER_SECOND

    assert await path.is_slow_after(5, seconds=0.5)
    assert not is_reported_as_full(probe.quality._replace(bytes_per_second=2e6))
    assert probe.is_changing
    assert is_reported_as_full(probe.quality._replace(bytes_per_second=4e6))
    assert is_reported_as_full(probe.quality._replace(bytes_per_second=1e6))
    assert not probe.is_changing
    assert not is_reported_as_full(PathQuality(math.inf, math.inf))


async def test_a_load_that_has_ended_neither_looks_like_a_fault_nor_hides_one(path: SimulatedPath) -> None:
    def report(bytes_per_second: float) -> PathQuality:
        return path.probe.remember_fullness(path.probe.quality._replace(bytes_per_second=bytes_per_second), 2)

    assert await path.is_slow_after(10, seconds=0.5)
    assert report(4e6).bytes_per_second >= FULL_BYTES_PER_SECOND
    assert report(250_000).seconds == 0
    assert await path.is_slow_after(1, seconds=0.5)
    assert report(250_000) == PathQuality(0.5, 0.5, 250_000)
    assert report(2e6).bytes_per_second >= FULL_BYTES_PER_SECOND  # The load has returned.
    assert await path.is_slow_after(2)
    assert report(0).worst_seconds == 0


def test_three_quiet_nodes_send_little_and_try_each_machine_with_a_full_frame_every_three_seconds() -> None:
    schedules = {ends: ProbeSchedule() for ends in permutations(range(3), 2)}
    sizes = [
        {ends: schedule.check_bytes(2, turn_of(*ends), 1.5 * interval + 0.01) for ends, schedule in schedules.items()}
        for interval in range(241)
    ][1:]
    assert sum(sum(each.values()) for each in sizes) / (1.5 * len(sizes)) < 7500
    for earlier, later in pairwise(sizes):
        assert {node for each in (earlier, later) for ends in each if each[ends] >= 9000 for node in ends} == {0, 1, 2}
    assert all(max(each[ends] for each in sizes) == SMALL_PROBE_BYTES for ends in schedules)


def test_the_kernel_lists_only_the_connections_of_one_host() -> None:
    with ExitStack() as stack:
        for host in ("127.0.84.1", "127.0.84.2"):
            server = stack.enter_context(socket.create_server((host, 0)))
            stack.enter_context(socket.create_connection(server.getsockname()))
        assert {each.host for each in all_connections("127.0.84.1")} == {"127.0.84.1"}


@pytest.mark.parametrize(
    ("change", "is_enough"),
    [
        pytest.param({"acknowledged_bytes": 10 << 20, "busy_microseconds": 100_000}, True, id="fast transfer"),
        pytest.param({"acknowledged_bytes": 100, "busy_microseconds": 40_000}, True, id="delayed acknowledgment"),
        pytest.param({"acknowledged_bytes": 250_000, "busy_microseconds": 1_000_000}, False, id="slow transfer"),
        pytest.param({"retransmissions": 1}, False, id="loss"),
        pytest.param({"timeouts": 1}, False, id="stall"),
    ],
)
async def test_a_check_is_enough_while_ordinary_traffic_flows_well(
    path: SimulatedPath, change: dict[str, int], is_enough: bool
) -> None:
    assert not await path.is_slow_after(1)
    assert await path.probe.check(0)
    path.traffic = path.traffic._replace(**change)
    assert await path.probe.check(0) == is_enough


def test_the_traffic_to_a_peer_on_the_same_machine_is_not_watched(monkeypatch: pytest.MonkeyPatch) -> None:
    listing = Mock(return_value={TcpConnection("127.0.0.1", 1, True): TcpStatistics(1, 1, 0, 0, 0, 0, 0, 0)})
    monkeypatch.setattr(traffic, "all_connections", listing)
    watched = traffic.PeerTraffic()
    assert all(watched.has_flowed_well("127.0.0.1") for _ in range(3))
    assert listing.call_count == 1


async def test_a_slow_check_calls_for_probes_and_does_not_count_against_the_path(path: SimulatedPath) -> None:
    probe = path.probe
    assert not await probe.check(0)  # Only a probe connects.
    assert not await path.is_slow_after(1)
    path.microseconds = 20_000
    assert await probe.check(0)
    assert not await probe.check(9000)
    path.microseconds = 200_000
    for _ in range(5):
        assert not await probe.check(0)
    assert probe.quality.seconds < GOOD_SECONDS


async def test_probes_go_on_until_a_slow_one_has_expired(path: SimulatedPath) -> None:
    assert not await path.is_slow_after(1, seconds=0.5)
    assert not await path.is_slow_after(9)
    report = unpack_report(pack_report(HealthReport({1: path.probe.quality})))
    assert report is not None
    assert report.has_slow_probe
    assert not await path.probe.check(0)
    assert not await path.is_slow_after(1)
    assert await path.probe.check(0)
