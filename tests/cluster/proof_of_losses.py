"""Six nodes under a mixed load that lose nodes and each other: no acknowledged write is lost, and all heals.

Takes minutes: `make proof NAME=cluster`, not `make test`.
"""

from __future__ import annotations

import random
import subprocess
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager

import pytest

from tests.support.cluster.answers import between, rate, reasons, table
from tests.support.cluster.cluster import Cluster, running_cluster
from tests.support.cluster.member import Member
from tests.support.crashes.crash_judgement import Judge
from tests.support.crashes.crash_load import PLAIN, SOURCE, Ledgers, Load, LoadResponse, content
from tests.support.s3_node import App
from tests.support.waiting import wait_until

pytestmark = pytest.mark.timeout(1200)

NODES = 6
CLIENTS = 16
READS = 88
"""Half of all requests."""
ACKNOWLEDGED = 40
"""By each node that lives, before and after something happens."""
LOAD_SECONDS = 120
HEAL_SECONDS = 300
UNREST_SECONDS = 2.0
"""After a loss: until then one read of a hundred may be refused, to be tried again; none later."""
READ_FAILURES = 0.01
SUSPECT_SECONDS = 2.0
DEAD_SECONDS = 10.0
REFUSED_SECONDS = 5.0
"""How long it may take to say that something cannot be served."""
SILENT_SECONDS = 30.0
"""The same where the databases do not answer: TCP is given 15 s, for they may be about to come back, and another
connection 10."""
WATCHED_SECONDS = 20
"""How long errors are counted after a loss: twice as long as it takes until all know of it."""

OPTIONS = {
    "LOG_LEVEL": "warning",
    "DELETE_GRACE_SECONDS": "1",
    "REPAIR_GRACE_SECONDS": "5",
    "SWEEP_INTERVAL_SECONDS": "5",
}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("six"), nodes=NODES, options=OPTIONS) as cluster:
        wait_all_known(cluster)
        yield cluster


@pytest.fixture(scope="module")
def ledgers(cluster: Cluster) -> Ledgers:
    """What the clients of all tests were told."""
    ledgers = Ledgers()
    Judge(cluster.members[0].app, ledgers).prepare()
    return ledgers


@pytest.fixture(autouse=True)
def all_there(cluster: Cluster) -> None:
    """Whatever became of the test before."""
    for member in cluster.members:
        if not member.is_running:
            member.start()
    for member in cluster.members:
        member.wait_ready()


def wait_all_known(cluster: Cluster) -> None:
    def knows_all(member: Member) -> bool:
        return [each.state for each in member.sees().values()].count("alive") == len(cluster.members)

    for member in cluster.members:
        wait_until(lambda member=member: knows_all(member), f"{member.host.name} knows all", 60)


class Clients:
    """Some for each node, all with one ledger."""

    def __init__(self, counts: Mapping[Member, int], ledgers: Ledgers, seed: str) -> None:
        self._loads = {
            member.host.name: Load(member.app, ledgers, f"{seed}/{member.host.name}", writers=count, reads=READS)
            for member, count in counts.items()
        }

    @contextmanager
    def busy(self) -> Iterator[None]:
        for load in self._loads.values():
            load.start()
        try:
            yield
        finally:
            for load in self._loads.values():
                load.stop()
        print({name: dict(load.answers) for name, load in self._loads.items()})

    def wait_served(self, members: Sequence[Member]) -> None:
        """Each of these nodes acknowledges some more."""
        goals = {member.host.name: self.acknowledged(member) + ACKNOWLEDGED for member in members}
        for member in members:
            name = member.host.name
            wait_until(
                lambda member=member, name=name: self.acknowledged(member) >= goals[name],
                f"{name} serves: {self._loads[name].answers}",
                LOAD_SECONDS,
            )

    def acknowledged(self, member: Member) -> int:
        answers = dict(self._loads[member.host.name].answers)
        return sum(count for answer, count in answers.items() if answer.endswith((" 200", " 204")))

    def answers(self, members: Sequence[Member]) -> list[LoadResponse]:
        return [answer for member in members for answer in list(self._loads[member.host.name].timeline)]

    def violations(self, members: Sequence[Member]) -> list[str]:
        return [
            f"{member.host.name}: {violation}"
            for member in members
            for violation in self._loads[member.host.name].violations
        ]


def shared_out(cluster: Cluster, few: Sequence[Member]) -> dict[Member, int]:
    """All clients, two for each of `few`, as many as are left for the others."""
    others = cluster.others(*few)
    each, more = divmod(CLIENTS - 2 * len(few), len(others))
    return {**dict.fromkeys(few, 2), **{member: each + (place < more) for place, member in enumerate(others)}}


def wait_whole(cluster: Cluster) -> None:
    """`anvil verify` proves that every object has all its shards."""
    pause, until, said = threading.Event(), time.monotonic() + HEAL_SECONDS, ""
    while time.monotonic() < until:
        try:
            done = cluster.members[0].node.command("verify", check=False)
        except subprocess.TimeoutExpired as error:
            said = str(error)
            continue
        if done.returncode == 0:
            return
        said = f"{done.stdout[-3000:]} {done.stderr[-2000:]}"
        pause.wait(5)
    pytest.fail(f"not whole in {HEAL_SECONDS} s: {said}")


def show_service(answers: Sequence[LoadResponse], since: float, what: str) -> None:
    """What clients of the nodes that live were answered after `since`."""
    print(f"\n{what}\n{table(answers, since, seconds=WATCHED_SECONDS)}")
    for reason, count in reasons(answer for answer in answers if answer.ended > since).most_common(8):
        print(f"{count:5} x {reason}")


def judge_service(answers: Sequence[LoadResponse], since: float, what: str) -> None:
    """Shows it, and holds it to the promise."""
    show_service(answers, since, what)
    calm = since + UNREST_SECONDS
    first = rate(between(answers, since, calm, reads=True))
    later = between(answers, calm, since + WATCHED_SECONDS, reads=True)
    assert first.failed == 0 and first.share <= READ_FAILURES, f"reads in the first moments: {first}"
    assert rate(later).share == 0, f"reads after {UNREST_SECONDS:g} s: {rate(later)}"


def wait_found_dead(victims: Sequence[tuple[str, float]], others: Sequence[Member]) -> None:
    """(node id, `time.time()` of its end) of each: suspected, then dead, to all others in time."""
    suspected: dict[tuple[str, str], float] = {}
    dead: dict[tuple[str, str], float] = {}

    def all_know() -> bool:
        for other in others:
            seen = other.sees()
            for node_id, killed_at in victims:
                name, state, seconds = (other.host.name, node_id), seen[node_id].state, seen[node_id].since - killed_at
                if state in ("suspect", "dead"):
                    suspected.setdefault(name, seconds)
                if state == "dead":
                    dead.setdefault(name, seconds)
        return len(dead) == len(victims) * len(others)

    wait_until(all_know, "all know who is dead", 3 * DEAD_SECONDS)
    print(f"\nsuspected by all in {max(suspected.values()):.2f} s, dead to all in {max(dead.values()):.2f} s")
    assert max(suspected.values()) <= SUSPECT_SECONDS, suspected
    assert max(dead.values()) <= DEAD_SECONDS, dead


def test_killing_two_of_six_nodes_loses_no_write(cluster: Cluster, ledgers: Ledgers, seed: str) -> None:
    victims = random.Random(seed).sample(cluster.members, 2)
    others = cluster.others(*victims)
    clients = Clients(shared_out(cluster, victims), ledgers, "dead")
    with clients.busy():
        clients.wait_served(cluster.members)
        since, ends = time.monotonic(), []
        for victim in victims:
            ends.append((victim.node.description["node_id"], time.time()))
            victim.kill()
        wait_found_dead(ends, others)
        clients.wait_served(others)
        wait_until(lambda: time.monotonic() > since + WATCHED_SECONDS, "all was seen", WATCHED_SECONDS + 1)
    judge_service(clients.answers(others), since, "two nodes of six were killed")
    assert clients.violations(others) == []
    assert Judge(others[0].app, ledgers).contradictions() == []
    for victim in victims:
        victim.start()
    for victim in victims:
        victim.wait_ready()
    wait_whole(cluster)
    assert Judge(victims[0].app, ledgers).contradictions() == []


def refusal(app: App, method: str, path: str, body: bytes = b"", *, within: float = REFUSED_SECONDS) -> str:
    """What a 503 says, which must come soon, and say when to try again."""
    began = time.monotonic()
    reply = app.raw(method, path, body=body)
    seconds = time.monotonic() - began
    assert (reply.status, reply.code) == (503, "ServiceUnavailable"), f"{method} {path}: {reply.status} {reply.body!r}"
    assert reply.headers["retry-after"]
    assert seconds <= within, f"{method} {path}: refused after {seconds:.1f} s"
    return reply.xml.findtext("Message", "")


def test_a_third_lost_node_affects_only_objects_with_too_few_shards(cluster: Cluster) -> None:
    strict, *others = cluster.members
    strict.stop()
    strict.options["MIN_PROFILE"] = "4+2"
    strict.start()
    strict.wait_ready()
    wait_all_known(cluster)
    large = {f"/losses/large-{number}": content(f"large-{number}", 300_000) for number in range(12)}
    assert strict.app.raw("PUT", "/losses").status == 200
    for path, body in large.items():
        assert strict.app.raw("PUT", path, body=body).status == 200
    assert strict.app.raw("PUT", "/losses/small", body=b"in the database").status == 200
    victims, living = others[:3], others[3:]
    ends = []
    for victim in victims:
        ends.append((victim.node.description["node_id"], time.time()))
        victim.kill()
    for path in large:  # also before anybody knows that they are dead
        assert "3 of the 4" in refusal(strict.app, "GET", path)
    wait_found_dead(ends, [strict, *living])
    for member in (strict, *living):
        assert "3 of the 4" in refusal(member.app, "GET", next(iter(large)))
        assert member.app.raw("GET", "/losses/small").body == b"in the database"
    assert "3 of the 6" in refusal(strict.app, "PUT", "/losses/refused", bytes(300_000))
    for number, member in enumerate(living):
        path = f"/losses/late-{number}"
        large[path] = body = content(path, 300_000)
        assert member.app.raw("PUT", path, body=body).status == 200
        assert strict.app.raw("GET", path).body == body
    for victim in victims:
        victim.start()
    for victim in victims:
        victim.wait_ready()
    wait_whole(cluster)
    for path, body in large.items():
        assert victims[0].app.raw("GET", path).body == body
    assert strict.app.raw("PUT", "/losses/refused", body=bytes(300_000)).status == 200
    for path in (*large, "/losses/small", "/losses/refused", "/losses"):  # the other tests know all buckets there are
        assert strict.app.raw("DELETE", path).status == 204


def test_a_partition_of_two_nodes_from_four_loses_no_write(cluster: Cluster, ledgers: Ledgers) -> None:
    """All still reach the databases and their clients. What one side writes lies on its own stores, so the other side
    has to wait for it until they are together again."""
    few, many = cluster.members[:2], cluster.members[2:]
    clients = Clients(shared_out(cluster, few), ledgers, "cut")
    with clients.busy():
        clients.wait_served(cluster.members)
        since = time.monotonic()
        with cluster.network.cut([member.host for member in few], [member.host for member in many]):
            clients.wait_served(many)
            wait_until(lambda: time.monotonic() > since + WATCHED_SECONDS, "all was seen", WATCHED_SECONDS + 1)
        clients.wait_served(cluster.members)
    show_service(clients.answers(many), since, "two nodes of six were cut off")
    refused = [each for each in clients.answers(many) if each.what == "read" and each.status >= 500]
    assert [each for each in refused if "Too few shards" not in each.error] == []
    assert clients.violations(many) == []
    wait_all_known(cluster)
    wait_whole(cluster)
    for member in (few[0], many[0]):
        assert Judge(member.app, ledgers).contradictions() == []


@pytest.mark.parametrize("count", [2, 1])
def test_nodes_cut_off_from_the_databases_refuse_requests(cluster: Cluster, ledgers: Ledgers, count: int) -> None:
    """Two with all others, who keep the databases; and one that still reaches its peers."""
    few, many = cluster.members[:count], cluster.members[count:]
    hosts = [member.host for member in few]
    away = [cluster.database, *(member.host for member in many)] if count > 1 else [cluster.database]
    clients, source = Clients(shared_out(cluster, few), ledgers, f"away/{count}"), f"/{PLAIN}/{SOURCE}"
    with clients.busy():
        clients.wait_served(cluster.members)
        since = time.monotonic()
        with cluster.network.cut(hosts, away):
            for member in few:
                wait_until(lambda member=member: member.node.get("/ready")[0] == 503, "it is not ready", 20)
                assert "database" in refusal(member.app, "GET", source, within=SILENT_SECONDS)
                assert "database" in refusal(member.app, "PUT", source, b"other", within=SILENT_SECONDS)
            clients.wait_served(many)
            wait_until(lambda: time.monotonic() > since + WATCHED_SECONDS, "all was seen", WATCHED_SECONDS + 1)
        clients.wait_served(cluster.members)
    judge_service(clients.answers(many), since, f"{count} of six were cut off from the databases")
    assert clients.violations(cluster.members) == []
    wait_all_known(cluster)
    wait_whole(cluster)
    for member in cluster.members:
        assert Judge(member.app, ledgers).contradictions() == [], member.host.name
