"""A light, continuous load on every node of a production cluster, and the checks of what its clients saw."""

from __future__ import annotations

import http.client
import itertools
import random
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import NamedTuple

from tests.support.cluster.production import ClusterMachine, ProductionCluster
from tests.support.cluster.register_clients import BUCKET, MORE_BYTES, RegisterClients
from tests.support.requests.client_threads import ClientThreads
from tests.support.s3_node import App, Reply
from tests.support.waiting import wait_until

PAUSE_SECONDS = 2.5
RETRY_SECONDS = 0.25
REQUEST_SECONDS = 5.0


class Write(NamedTuple):
    key: str
    size: int
    began: float
    ended: float


def request(app: App, method: str, key: str, body: bytes = b"") -> Reply | None:
    """Return the reply, or None if the node is unreachable or responds with 503."""
    try:
        reply = app.raw(method, f"/{BUCKET}/{key}", body=body)
    except OSError, http.client.HTTPException:
        return None
    return None if reply.status == 503 else reply


def retry(app: App, method: str, key: str, body: bytes = b"") -> Reply:
    return wait_until(lambda: request(app, method, key, body), f"{method} {key} at {app.url}", pause_seconds=0.5)


class Writer(ClientThreads):
    """Writes new objects through one node. Every other object is too large for the database, and has shards."""

    def __init__(self, app: App, name: str) -> None:
        super().__init__(name, 1)
        self._app = app
        self.acknowledged: list[Write] = []

    def _work(self, seed: str) -> None:
        pause_seconds = 0.0
        for number, size in enumerate(itertools.cycle((100, MORE_BYTES))):
            if self._stop.wait(pause_seconds):
                return
            pause_seconds = RETRY_SECONDS
            key, began = f"{seed}/{number}", time.monotonic()
            reply = request(self._app, "PUT", key, random.Random(key).randbytes(size))
            if reply is not None and reply.status == 200:
                self.acknowledged.append(Write(key, size, began, time.monotonic()))
                pause_seconds = PAUSE_SECONDS if size == MORE_BYTES else 0.0
            elif reply is not None:
                self.violations.append(f"PUT {key}: {reply.status} {reply.body[:300]!r}")

    def since(self, moment: float) -> list[Write]:
        return [write for write in self.acknowledged if write.began > moment]


class Load:
    def __init__(self, cluster: ProductionCluster, *, is_dense: bool = False) -> None:
        """With `is_dense`, more register clients send more requests, so that some are active at any moment."""
        self.cluster = cluster
        apps = {machine: cluster.app(machine, REQUEST_SECONDS) for machine in cluster.machines}
        self.writers = {machine: Writer(app, machine.host.name) for machine, app in apps.items()}
        count, pause_seconds = (12, 1.5) if is_dense else (3, PAUSE_SECONDS)
        self.registers = RegisterClients(list(apps.values()), "production", count=count, pause_seconds=pause_seconds)

    def wait_for_writes(self, machines: Sequence[ClusterMachine]) -> None:
        """Wait until each of the machines has acknowledged new objects of both sizes."""
        now = time.monotonic()

        def have_written() -> bool:
            for machine in machines:
                machine.require_running()
            return all(len({write.size for write in self.writers[each].since(now)}) == 2 for each in machines)

        wait_until(have_written, "writes work", pause_seconds=0.2)

    def longest_outage(self, machines: Sequence[ClusterMachine], since: float) -> float:
        """Return the longest time in which one of the machines acknowledged no object with shards."""
        gaps = []
        for machine in machines:
            times = [write.ended for write in self.writers[machine].since(since) if write.size == MORE_BYTES]
            gaps += [after - before for before, after in itertools.pairwise([since, *times, time.monotonic()])]
        return max(gaps)

    def assert_nothing_lost(self, machine: ClusterMachine, since: float = 0.0) -> int:
        """Read the acknowledged objects through `machine`, and return their number."""
        app = self.cluster.app(machine)
        writes = [write for writer in self.writers.values() for write in writer.since(since)]
        for write in writes:
            reply = retry(app, "GET", write.key)
            assert reply.body == random.Random(write.key).randbytes(write.size), f"{write} is lost: {reply.status}"
        return len(writes)


@contextmanager
def under_load(cluster: ProductionCluster, *, is_dense: bool = False) -> Iterator[Load]:
    """Run the load during the block. Afterwards, check all acknowledged objects and the whole history."""
    first, load = cluster.machines[0], Load(cluster, is_dense=is_dense)
    assert retry(cluster.app(first), "PUT", "").status == 200
    clients = [*load.writers.values(), load.registers]
    for client in clients:
        client.start()
    try:
        load.wait_for_writes(cluster.machines)
        yield load
    finally:
        for client in clients:
            client.stop()
    first.require_running()
    objects = load.assert_nothing_lost(first)
    for key in load.registers.histories:
        retry(cluster.app(first), "GET", key)  # A register whose shards are gone responds with 503 for ever.
    load.registers.read_all(cluster.app(first))
    operations = load.registers.assert_linearizable()
    unexpected = [text for writer in load.writers.values() for text in writer.violations]
    assert not unexpected, unexpected
    print(f"\nAll {objects} acknowledged objects are intact, and {operations} operations are linearizable.")
    print(dict(sorted(load.registers.answers.items())))
