"""A primary P and its standbys A and B on a real etcd. The tests play Patroni, PostgreSQL and the clock."""

from __future__ import annotations

import base64
import json
import math
import shutil
import subprocess
import threading
import uuid
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import psycopg
import pytest

from anvil_durability.cluster.database import clients, gate, grants, renewals
from anvil_durability.cluster.database.clients import EtcdClient, HttpsClient, ServiceError
from anvil_durability.cluster.database.gate import LocalSession, PrimaryGate
from anvil_durability.cluster.database.grants import GrantStore
from anvil_durability.cluster.database.routing import gate_state
from anvil_durability.cluster.database.routing.gate_state import GateState
from anvil_durability.cluster.database.routing.tunnel import TlsContexts
from anvil_durability.cluster.database.standby import GrantWatch, ReadCheck
from anvil_durability.cluster.database.timelines import TimelineFiles
from anvil_durability.cluster.database.upkeep import handover
from anvil_durability.cluster.membership import Member
from gossip.health.impairment import Cause, Impairment
from gossip.view import MembershipView, MemberView, load_view
from tests.support.cluster.tunnel import certify
from tests.support.programs.local_cluster import free_port_block
from tests.support.waiting import wait_until

Etcd = tuple[TlsContexts, Member]


@pytest.fixture(scope="module")
def etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Etcd]:
    if shutil.which("etcd") is None:
        pytest.skip("etcd is not installed")
    directory, member = tmp_path_factory.mktemp("etcd"), Member("etcd", "127.0.0.1", free_port_block(1))
    files, url = certify(directory, member), f"https://{member.endpoint(member.etcd_client_port)}"
    flags = [f"--listen-client-urls={url}", f"--advertise-client-urls={url}", "--listen-peer-urls=http://127.0.0.1:0"]
    flags += [f"--cert-file={files.certificate}", f"--key-file={files.key}"]
    tls = TlsContexts(files)

    def responds() -> Member | None:
        with suppress(ServiceError), closing(EtcdClient(tls, lambda: [member], "")) as client:
            return client.find_working_server()
        return None

    with subprocess.Popen(["etcd", *flags], cwd=directory, stderr=subprocess.DEVNULL) as server:
        try:
            wait_until(responds, "etcd has started")
            yield tls, member
        finally:
            server.kill()


class Node(LocalSession):
    """The gate and the watch of a node, with itself as their PostgreSQL session."""

    def __init__(self, name: str, client: EtcdClient, directory: Path) -> None:
        super().__init__(Path())
        self.name, self.position, self.finds_primary, self.commits = name, 100, False, 0
        self.timeline: int | None = None
        self.store = GrantStore(client)
        self.gate = GateState()
        self.promotion_request = directory / name
        self.wal = directory / f"{name}-wal"
        self.wal.mkdir(exist_ok=True)
        self.timelines = TimelineFiles(self.wal)
        self.renewal = PrimaryGate(
            name,
            self,
            self.store,
            lambda: set("PAB") - {name},
            self.gate,
            promotion_request=self.promotion_request,
            timelines=self.timelines,
        )
        self.watch = GrantWatch(name, self, self.store, lambda _: self.finds_primary)
        self.reads = ReadCheck(name, self, self.store)

    def query(self, statement: bytes) -> list[Any]:
        self.commits += b"emit_message" in statement
        if b"synchronous_standby_names" in statement:
            return [("ANY 1", self.timeline, self.position)]
        return [(self.position,)] if b"receive_lsn" in statement else []

    def step(self) -> None:
        self.renewal.step()
        self.watch.step()

    def has_probed(self) -> bool:
        self.step()
        view = self.store.view
        return not view.is_grant_of_leader or view.observation(self.name).finds_primary is not None


class Cluster:
    def __init__(self, etcd: Etcd, directory: Path) -> None:
        tls, member = etcd
        self.now = 1000.0
        self.client = EtcdClient(tls, lambda: [member], uuid.uuid4().hex)
        self.http = HttpsClient(tls, member.address, member.etcd_client_port)
        self.p, self.a, self.b = (Node(name, self.client, directory) for name in "PAB")

    def call(self, path: str, **document: object) -> Any:
        return json.loads(self.http.call(f"/v3/{path}", document))

    @property
    def leader(self) -> str:
        return GrantStore(self.client).read().leader.text

    def elect(self, node: Node, timeline: int, lease_seconds: int = 3600) -> None:
        key, value = (base64.b64encode(text.encode()).decode() for text in (f"{self.client.prefix}leader", node.name))
        self.call("kv/put", key=key, value=value, lease=self.call("lease/grant", TTL=lease_seconds)["ID"])
        node.timeline = timeline

    def record_standbys(self, leader: str, standbys: str) -> None:
        self.client.put_document(
            "sync", {"leader": leader, "sync_standby": ",".join(standbys), "quorum": len(standbys) - 1}
        )

    def pass_in_silence(self, seconds: float) -> None:
        """Let the standbys see the current grant, and act after it has expired."""
        for node in (self.a, self.b):
            node.step()
        self.now += seconds
        for node in (self.a, self.b):
            wait_until(node.has_probed, "the standby has looked for the primary")


@pytest.fixture
def cluster(etcd: Etcd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Cluster]:
    # On a busy machine, etcd may take longer than the gate allows.
    monkeypatch.setattr(HttpsClient, "timeout_seconds", property(lambda _: 60, lambda *_: None), raising=False)
    cluster = Cluster(etcd, tmp_path)
    for module in (gate, gate_state, grants, renewals):
        monkeypatch.setattr(module, "now", lambda: cluster.now)
    cluster.client.put_document("config", {"synchronous_mode_strict": True})
    cluster.record_standbys("P", "AB")
    cluster.elect(cluster.p, timeline=1)
    cluster.p.step()
    assert cluster.p.gate.is_open()
    with closing(cluster.client), closing(cluster.http):
        yield cluster


async def test_standbys_answer_from_the_expiry_until_a_successor_serves(cluster: Cluster) -> None:
    p, a, b = cluster.p, cluster.a, cluster.b
    for _ in range(2):
        a.step()
        b.step()
        assert p.gate.is_open() and await a.reads.current_state() is None
        cluster.now += 0.75
    cluster.pass_in_silence(0)
    assert (cluster.leader, p.gate.is_open()) == ("P", False)
    assert await a.reads.current_state()
    cluster.pass_in_silence(1)
    assert cluster.leader == ""
    commits = p.commits
    p.step()
    assert (p.gate.term(), p.commits) == (0, commits)

    cluster.elect(a, timeline=2)
    a.step()
    assert not a.gate.is_open() and await b.reads.current_state()
    cluster.record_standbys("A", "B")
    a.step()
    assert a.gate.is_open() and await b.reads.current_state() is None


def test_a_successor_waits_for_patroni_although_the_deposed_primary_ends_its_grant(cluster: Cluster) -> None:
    cluster.pass_in_silence(3)
    assert cluster.leader == ""
    cluster.p.store.end_grant("P")  # Its server hung, and has now failed.
    cluster.elect(cluster.a, timeline=2)
    cluster.a.step()
    assert not cluster.a.gate.is_open()
    cluster.record_standbys("A", "B")
    cluster.a.step()
    assert cluster.a.gate.is_open()


async def test_a_renewal_ends_the_reads_and_defeats_a_delayed_deposal(cluster: Cluster) -> None:
    cluster.pass_in_silence(1.5)
    assert cluster.b.store.view.may_depose()
    cluster.p.step()
    assert not cluster.b.store.depose()
    assert cluster.p.gate.is_open() and await cluster.a.reads.current_state() is None


async def readers(cluster: Cluster) -> str:
    return "".join([node.name for node in (cluster.a, cluster.b) if await node.reads.current_state()])


@pytest.mark.parametrize(("position", "expected"), [(0, ""), (99, "A"), (100, "AB"), (101, "B")])
async def test_only_the_most_advanced_standby_answers(cluster: Cluster, position: int, expected: str) -> None:
    cluster.b.position = position
    for _ in ("before the election", "during the election"):
        cluster.pass_in_silence(1.5)
        assert await readers(cluster) == expected


@pytest.mark.parametrize("case", ["arrived late", "observed late", "no longer synchronous"])
async def test_a_standby_shows_no_commit_that_the_election_may_miss(cluster: Cluster, case: str) -> None:
    if case == "arrived late":
        cluster.pass_in_silence(3)
    elif case == "observed late":
        cluster.p.store.resign("P")
    else:
        cluster.record_standbys("P", "A")
    cluster.b.position = 101
    cluster.pass_in_silence(1.5)
    assert await readers(cluster) == ("A" if case == "arrived late" else "")


async def test_standbys_answer_while_the_primary_shuts_down(cluster: Cluster) -> None:
    cluster.p.store.end_grant("P")
    cluster.pass_in_silence(0)
    assert (cluster.leader, await readers(cluster)) == ("P", "AB")


def test_a_primary_that_one_standby_finds_stays(cluster: Cluster) -> None:
    cluster.b.finds_primary = True
    cluster.pass_in_silence(10)
    assert cluster.leader == "P"


@pytest.mark.parametrize("case", ["a leader without a grant", "commits without a standby"])
async def test_standbys_do_nothing_without_the_guarantees(cluster: Cluster, case: str) -> None:
    if case == "a leader without a grant":
        cluster.elect(cluster.p, timeline=1)  # This is what a rollback to version 0.1 leaves.
    else:
        cluster.client.put_document("config", {})
        cluster.p.step()
        cluster.p.step()
    cluster.pass_in_silence(10)
    assert (cluster.leader, await cluster.a.reads.current_state()) == ("P", None)


def test_a_second_deposal_waits_for_slow_candidates_of_the_first(cluster: Cluster) -> None:
    cluster.pass_in_silence(3)
    cluster.elect(cluster.p, timeline=1)
    cluster.p.step()
    assert cluster.p.gate.is_open()
    cluster.pass_in_silence(19)
    assert cluster.leader == "P"
    cluster.pass_in_silence(1)
    assert cluster.leader == ""


@pytest.mark.parametrize(("served_seconds", "leader"), [(19, "P"), (20, "")])
def test_after_a_power_loss_only_a_recent_deposal_delays_the_election(
    cluster: Cluster, tmp_path: Path, served_seconds: int, leader: str
) -> None:
    cluster.pass_in_silence(3)
    cluster.elect(cluster.p, timeline=2)
    cluster.p.step()
    cluster.now += served_seconds
    cluster.p.step()
    assert cluster.p.gate.is_open()
    cluster.a, cluster.b = (Node(name, cluster.client, tmp_path) for name in "AB")  # They remember nothing.
    cluster.pass_in_silence(3)
    assert cluster.leader == leader


@pytest.mark.parametrize("has_resigned", [False, True])
def test_a_new_leader_waits_for_the_end_of_the_previous_grant(cluster: Cluster, has_resigned: bool) -> None:
    if has_resigned:
        cluster.p.store.resign("P")
    cluster.elect(cluster.a, timeline=2)
    cluster.a.step()
    assert cluster.a.gate.is_open() == has_resigned
    cluster.now += 1.25
    cluster.a.step()
    assert cluster.a.gate.is_open() and not cluster.p.gate.is_open()


def test_the_gate_stays_closed_if_patronis_lease_is_about_to_expire(cluster: Cluster) -> None:
    cluster.elect(cluster.p, timeline=1, lease_seconds=2)
    cluster.now += 2
    cluster.p.step()
    assert not cluster.p.gate.is_open()


def test_a_slow_etcd_makes_grants_longer_instead_of_closing_the_gate(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    transact = cluster.client.transact

    def slow(*arguments: Any) -> object:
        cluster.now += 2
        return transact(*arguments)

    monkeypatch.setattr(cluster.client, "transact", slow)
    cluster.p.step()
    assert not cluster.p.gate.is_open()
    cluster.p.step()
    cluster.now += 2
    assert cluster.p.gate.is_open()


def test_unused_space_in_etcd_is_returned(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(clients, "_DEFRAGMENT_BYTES", 1 << 20)
    for size in (500_000,) * 8 + (0,):
        cluster.client.put_document("filler", "x" * size)
    cluster.call("kv/compaction", revision=cluster.call("maintenance/status")["header"]["revision"], physical=True)
    assert int(cluster.call("maintenance/status")["dbSize"]) > 3 << 20

    def has_shrunk() -> bool:
        cluster.client.put_document("filler", "")  # etcd counts pages as free only after later commits.
        cluster.client.defragment_if_needed()
        return int(cluster.call("maintenance/status")["dbSize"]) < 1 << 20

    wait_until(has_shrunk, "the file has shrunk")


def test_a_deposed_primary_cannot_promote_itself_again(cluster: Cluster) -> None:
    cluster.pass_in_silence(10)
    cluster.elect(cluster.a, timeline=2)
    for node in (cluster.p, cluster.a):
        node.timeline = None
        node.promotion_request.touch()
        node.step()
    assert cluster.p.promotion_request.exists()
    assert not cluster.a.promotion_request.exists()


def test_a_promotion_skips_the_timeline_of_an_earlier_leader_but_not_its_own(cluster: Cluster) -> None:
    def next_timeline(node: Node) -> int:
        node.timeline = None
        node.promotion_request.touch()
        node.step()
        assert not node.promotion_request.exists()
        return node.timelines.newest() + 1

    cluster.elect(cluster.a, timeline=1)
    assert [next_timeline(cluster.a) for _ in range(2)] == [2, 2]
    cluster.elect(cluster.b, timeline=1)
    assert [next_timeline(cluster.b) for _ in range(2)] == [3, 3]
    cluster.b.timelines.undo_skipping()
    assert not list(cluster.b.wal.iterdir())

    assert next_timeline(cluster.b) == 3
    (cluster.b.wal / "00000003.history").write_text("1\t0/64\tno recovery target specified\n")
    cluster.b.timelines.undo_skipping()
    assert sorted(path.name for path in cluster.b.wal.iterdir()) == ["00000002.history", "00000003.history"]
    assert next_timeline(cluster.b) == 4


def electable_timeline(cluster: Cluster) -> int:
    return int(json.loads(GrantStore(cluster.client).read().keys["history"].text)[-1][0]) + 1


def test_older_timelines_cannot_be_elected_once_a_primary_serves(cluster: Cluster) -> None:
    cluster.p.store.resign("P")
    cluster.elect(cluster.a, timeline=2)
    cluster.a.step()
    assert cluster.a.gate.is_open() and electable_timeline(cluster) == 2


def test_after_a_skipped_timeline_the_gate_waits_until_patroni_keeps_the_history(cluster: Cluster) -> None:
    a = cluster.a
    (a.wal / "00000003.history").write_text("1\t0/64\tno recovery target specified\n")
    cluster.p.store.resign("P")
    cluster.elect(a, timeline=3)
    a.step()
    assert not a.gate.is_open() and electable_timeline(cluster) == 3
    cluster.client.put_document("history", [[1, 100, "promoted"]])  # Patroni does not list skipped timelines.
    for seconds in (4, 4):
        cluster.now += seconds
        a.step()
        assert not a.gate.is_open() and electable_timeline(cluster) == 3
    cluster.now += 1
    a.step()
    assert a.gate.is_open()


def test_reads_move_at_once_when_only_the_primarys_server_fails(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cluster.p, "query", LocalSession(cluster.p.promotion_request.parent).query)
    with pytest.raises(psycopg.OperationalError):
        cluster.p.step()
    for node in (cluster.a, cluster.b):
        node.step()
    assert not cluster.p.gate.is_open()
    assert cluster.b.watch.offers_reads


Resting = tuple[renewals.RenewalWatch, threading.Event]


@pytest.fixture
def resting(cluster: Cluster) -> Iterator[Resting]:
    """Yield the watch of the standby A after it has received a renewal, and the event with which it wakes A."""
    woken = threading.Event()
    watch = renewals.RenewalWatch("A", cluster.a.store, cluster.a.gate, woken.set)
    cluster.a.step()
    wait_until(lambda: cluster.p.step() or watch.rest_seconds(), "the watch receives renewals")
    yield watch, woken
    cluster.p.store.end_grant("P")
    assert woken.wait(60)


def test_a_standby_polls_again_and_finds_the_expiry_on_time(cluster: Cluster, resting: Resting) -> None:
    store, revision = cluster.a.store, cluster.p.store.view.revision("grant")
    wait_until(lambda: store._watched[0] == revision, "the last renewal has arrived")
    cluster.now += 1.1
    assert not resting[0].rest_seconds()
    cluster.a.step()
    assert cluster.p.gate.is_open() and not store.has_grant_expired
    cluster.now += 0.11
    cluster.a.step()
    assert store.has_grant_expired and not cluster.p.gate.is_open()


def test_a_renewal_that_the_watch_has_missed_gets_its_full_time(cluster: Cluster, resting: Resting) -> None:
    cluster.a.gate.is_suspended = True
    cluster.p.step()
    assert resting[1].wait(60)
    cluster.now += 1
    cluster.p.step()
    cluster.now += 1
    cluster.a.store.read()
    assert cluster.p.gate.is_open() and not cluster.a.store.has_grant_expired


def test_the_end_of_a_grant_wakes_a_resting_standby(cluster: Cluster, resting: Resting) -> None:
    watch, woken = resting
    assert not woken.is_set()
    cluster.p.store.end_grant("P")
    assert woken.wait(60) and not watch.rest_seconds()


@pytest.fixture
def wall_clock(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    """Give the handovers the cluster's clock. Their pauses take no time, but advance it."""

    def sleep(seconds: float) -> None:
        cluster.now += 20 * seconds

    clock = SimpleNamespace(monotonic=lambda: cluster.now, time=lambda: cluster.now, sleep=sleep)
    monkeypatch.setattr(handover, "time", clock)


def gives_up(cluster: Cluster, node: Node, cause: Cause, *, is_hung: bool = False, may_move: bool = True) -> bool:
    """Make `node` an impaired primary whose agent has just started, and return whether it stops its server."""
    others = "PAB".replace(node.name, "")
    cluster.elect(node, timeline=1)
    cluster.record_standbys(node.name, others)
    members = tuple(MemberView(name, "alive", 0, (), "", "", "", 1, 1, 1) for name in "PAB")
    reason = Impairment((node.name,), cause, names=(node.name,), is_hung=is_hung)
    view = load_view(MembershipView(members, impairments=(reason,), names={name: name for name in "PAB"}).dump())
    hosts = [Member(name, "127.0.0.1", 1) for name in node.name + others]
    failover, server = Mock(last_keys=GrantStore(cluster.client).read, leader_seconds=lambda: 60), Mock()
    handover.PrimaryHandover(
        lambda: hosts, GateState(math.inf, 1), server, GrantStore(cluster.client), failover, may_move=may_move
    ).check(view, view.impairments[0])
    return bool(server.interrupt.called)


@pytest.mark.usefixtures("wall_clock")
def test_load_that_follows_the_primary_moves_it_ever_less_often_in_the_whole_cluster(cluster: Cluster) -> None:
    began = cluster.now
    assert gives_up(cluster, cluster.p, Cause.DRIVE)
    cluster.now = began + 299
    assert not gives_up(cluster, cluster.a, Cause.DRIVE)
    cluster.now = began + 300
    assert gives_up(cluster, cluster.a, Cause.DRIVE)
    cluster.now = began + 3000
    assert not gives_up(cluster, cluster.b, Cause.DRIVE)
    assert gives_up(cluster, cluster.b, Cause.DRIVE, is_hung=True)
    assert gives_up(cluster, cluster.p, Cause.BLOCKED)
    assert gives_up(cluster, cluster.a, Cause.SLOW)


@pytest.mark.usefixtures("wall_clock")
def test_a_handover_under_a_clock_that_was_far_ahead_neither_prevents_nor_frees_later_ones(cluster: Cluster) -> None:
    cluster.now += 86400
    assert gives_up(cluster, cluster.p, Cause.CPU)
    cluster.now -= 86400
    assert gives_up(cluster, cluster.a, Cause.CPU)
    assert not gives_up(cluster, cluster.b, Cause.CPU)


@pytest.mark.usefixtures("wall_clock")
def test_a_primary_that_may_not_move_only_reports(cluster: Cluster, caplog: pytest.LogCaptureFixture) -> None:
    assert not gives_up(cluster, cluster.p, Cause.BLOCKED, may_move=False)
    assert "MOVE_IMPAIRED_PRIMARY is false" in caplog.text
