"""A self-managed cluster that a release created is upgraded as docs/operate/upgrade.md describes."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path

import pytest

from anvil_site import __version__
from tests.support.cluster.enrollment import app_at
from tests.support.cluster.loopback_machine import Machine
from tests.support.cluster.production_load import retry
from tests.support.node_process import PRESENT, READY_SECONDS, Software, read_credentials
from tests.support.programs.local_cluster import PORTS_APART, free_port_block
from tests.support.waiting import wait_until
from tests.upgrade.checkout import release_with_or_skip

pytestmark = [pytest.mark.long, pytest.mark.timeout(2400)]


class Cluster:
    """Three database nodes, and the objects that they have acknowledged."""

    def __init__(self, directory: Path) -> None:
        port = free_port_block(3)
        self.machines = {f"node{n + 1}": Machine(directory / f"m{n}", port + n * PORTS_APART, 1) for n in range(3)}
        self._credentials: Mapping[str, str] = {}
        self._objects: dict[str, bytes] = {}

    def create(self, software: Software) -> None:
        first, *others = self.machines.values()
        tokens = [f"--token-file={machine.log.with_suffix('.token')}" for machine in others]
        commands = [["init", *tokens], *(["join", token] for token in tokens)]
        for (name, machine), command in zip(self.machines.items(), commands, strict=True):
            machine.start("cluster", *command, f"--name={name}", *machine.flags, software=software)
        self.wait_until_replicated()
        self._credentials = read_credentials(first.stores[0] / "credentials.env")
        assert retry(app_at(first.port, self._credentials), "PUT", "", b"").status == 200

    def wait_until_replicated(self) -> None:
        for machine in self.machines.values():
            machine.wait_until_ready()
            wait_until(machine.tolerates_a_failure, "the database is replicated", READY_SECONDS, 0.5)

    def status(self) -> tuple[str, list[str]]:
        """Return the name of the primary, and the versions of the nodes in order."""
        result = self.machines["node1"].run("cluster", "status", "--format=json")
        assert result.stdout, result.stderr
        status = json.loads(result.stdout)
        return status["cluster_database"]["primary"], sorted(member["version"] for member in status["members"])

    def check_objects(self, machines: Sequence[Machine]) -> None:
        """Write a small and a large object through each machine, and read all objects through each."""
        apps = [app_at(machine.port, self._credentials) for machine in machines]
        for app in apps:
            for size in (100, 300_000):
                key, body = f"object-{len(self._objects)}", os.urandom(size)
                assert retry(app, "PUT", key, body).status == 200
                self._objects[key] = body
        for app in apps:
            for key, body in self._objects.items():
                assert retry(app, "GET", key).body == body, f"{key} at {app.url}"

    def restart(self, name: str, software: Software) -> None:
        """Change the version of a node, and check the objects both while it is stopped and afterwards."""
        machine = self.machines[name]
        machine.stop()
        self.check_objects([other for other in self.machines.values() if other is not machine])
        machine.start("serve", software=software)
        self.wait_until_replicated()
        self.check_objects(list(self.machines.values()))


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    cluster = Cluster(tmp_path)
    with ExitStack() as stack:
        for machine in cluster.machines.values():
            stack.callback(machine.stop)
        yield cluster


def test_nodes_of_both_versions_serve_during_an_upgrade_and_a_rollback(cluster: Cluster) -> None:
    released = release_with_or_skip("anvil cluster init")
    cluster.create(released)
    cluster.check_objects(list(cluster.machines.values()))
    primary, [old_version, *_] = cluster.status()
    first, second = (name for name in cluster.machines if name != primary)

    cluster.restart(first, PRESENT)
    assert cluster.status() == (primary, sorted([old_version, old_version, __version__]))
    cluster.restart(second, PRESENT)
    cluster.restart(primary, released)  # The old version now follows a primary of the new one.
    new_primary, versions = cluster.status()
    assert new_primary != primary
    assert versions == sorted([old_version, __version__, __version__])
    cluster.restart(first, released)
    cluster.restart(first, PRESENT)
    cluster.restart(primary, PRESENT)
    assert cluster.status()[1] == [__version__] * 3
