"""Three nodes of the released version under load get this version, one after the other, and one goes back.

No acknowledged write is lost, and no read fails that a client tries again as SDKs do. Takes minutes:
`make proof NAME=rolling-upgrade`, not `make test`.
"""

from __future__ import annotations

import http.client
import itertools
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import pytest

from tests.cluster.proof_of_losses import Clients, wait_all_known, wait_whole
from tests.support.cluster.cluster import Cluster, running_cluster
from tests.support.cluster.member import Member
from tests.support.crashes.crash_judgement import Judge
from tests.support.crashes.crash_ledger import Outcome
from tests.support.crashes.crash_load import Ledgers, content
from tests.support.node_process import PRESENT, Software
from tests.support.requests.client_threads import ClientThreads
from tests.support.s3_node import App
from tests.upgrade.checkout import from_version, software_or_skip

pytestmark = pytest.mark.timeout(1800)

NODES = 3
CLIENTS_OF_A_NODE = 3
READERS = 4
TRIES = 4
"""Of a read, at one node after the other: an SDK's first try and its three others."""
PAUSE_SECONDS = 0.5
SIZES = (1_000, 60_000, 300_000, (2 << 20) + 7)
KEPT = {f"/kept/{number}": content(f"kept-{number}", SIZES[number % len(SIZES)]) for number in range(24)}
OPTIONS = {
    "LOG_LEVEL": "warning",
    "DELETE_GRACE_SECONDS": "1",
    "REPAIR_GRACE_SECONDS": "30",
}


class Readers(ClientThreads):
    """Read what never changes from any node, and try again elsewhere; `failures` are those that all tries met."""

    def __init__(self, apps: Sequence[App]) -> None:
        super().__init__("readers", READERS)
        self._apps = apps
        self.failures: list[str] = []
        self.done = 0
        self.tried_again = 0

    def _work(self, seed: str) -> None:
        turns = itertools.cycle(self._apps)
        for path, body in itertools.cycle(KEPT.items()):
            if self._stop.is_set():
                return
            self._read(path, body, turns)

    def _read(self, path: str, body: bytes, turns: Iterator[App]) -> None:
        met = []
        for app in itertools.islice(turns, TRIES):
            try:
                reply = app.raw("GET", path)
            except (OSError, http.client.HTTPException) as error:
                met.append(repr(error))
            else:
                if reply.status == 200 and reply.body == body:
                    self.done += 1
                    self.tried_again += bool(met)
                    return
                met.append(f"{reply.status} {reply.body[:200]!r}")
            self._stop.wait(PAUSE_SECONDS)
        self.failures.append(f"{path}: {met}")


@contextmanager
def reading(readers: Readers) -> Iterator[None]:
    readers.start()
    try:
        yield
    finally:
        readers.stop()


@pytest.fixture(scope="module")
def released() -> Software:
    return software_or_skip(from_version())


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, released: Software) -> Iterator[Cluster]:
    folder = tmp_path_factory.mktemp("rolling")
    with running_cluster(folder, nodes=NODES, options=OPTIONS, software=released) as cluster:
        wait_all_known(cluster)
        yield cluster


def change(cluster: Cluster, member: Member, software: Software, clients: Clients) -> None:
    """As docs/operate/upgrade.md says: stop it, start the other version, wait until all is well."""
    assert member.stop() == 0, member.node.log_text()
    member.software = software
    member.start()
    member.wait_ready()
    wait_all_known(cluster)
    clients.wait_served(cluster.members)
    versions = [each.software is PRESENT for each in cluster.members]
    print(f"{member.host.name} is back; of this version: {versions}")


def test_nodes_change_their_version_one_after_the_other(cluster: Cluster, released: Software) -> None:
    ledgers, first = Ledgers(), cluster.members[0]
    Judge(first.app, ledgers).prepare()
    made = ledgers.buckets.begin("kept", "there")
    assert first.app.raw("PUT", "/kept").status == 200
    ledgers.buckets.end(made, Outcome.ACKNOWLEDGED)
    for path, body in KEPT.items():
        assert first.app.raw("PUT", path, body=body).status == 200
    clients = Clients(dict.fromkeys(cluster.members, CLIENTS_OF_A_NODE), ledgers, "rolling")
    readers = Readers([member.app for member in cluster.members])
    with reading(readers), clients.busy():
        clients.wait_served(cluster.members)
        for member in cluster.members:
            change(cluster, member, PRESENT, clients)
        change(cluster, first, released, clients)
        change(cluster, first, PRESENT, clients)
    print(f"{readers.done} reads, {readers.tried_again} of them tried again")
    assert readers.failures == []
    assert clients.violations(cluster.members) == []
    wait_whole(cluster)
    for member in cluster.members:
        assert Judge(member.app, ledgers).contradictions() == [], member.host.name
        for path, body in KEPT.items():
            assert member.app.raw("GET", path).body == body
