"""A region that a token has added, 80 ms from the first, serves through cuts and through the failovers of both.

Run this with `make proof NAME=regions` on a quiet machine. It prints the pauses and compares them with their targets.
"""

from __future__ import annotations

import re
import statistics
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from itertools import count, pairwise
from pathlib import Path

import pytest

from anvil_durability.cluster.database.requirements import missing_programs
from tests.support.cluster.network import Network, why_not_isolated
from tests.support.cluster.production import ClusterMachine, ProductionCluster
from tests.support.manual.blocks import shell_block
from tests.support.node_process import READY_SECONDS, read_credentials
from tests.support.s3_node import App
from tests.support.tls import Authority
from tests.support.waiting import wait_until

pytestmark = pytest.mark.timeout(3600)

ROUND_TRIP_SECONDS = 0.08
PAUSE_SECONDS = 5.0
CUT_SECONDS = (20.0, 3.0, 8.0)
_TOKEN = re.compile(r"anvil1-[\w-]+(?=\s)")


class Writer:
    """Writes and reads small objects without a pause, and records when each pair began and ended."""

    def __init__(self, app: App) -> None:
        self.pairs: list[tuple[float, float]] = []
        self.failures: list[str] = []
        self._app, self._stopped = app, threading.Event()

    @contextmanager
    def running(self) -> Iterator[None]:
        thread = threading.Thread(target=self._run)
        thread.start()
        try:
            yield
        finally:
            self._stopped.set()
            thread.join()

    def watch(self, seconds: float) -> float:
        """Return the median time of a pair during the next seconds, of which there must be at least one."""
        began = time.monotonic()
        wait_until(lambda: self.pairs and self.pairs[-1][0] > began + seconds, "requests go on", READY_SECONDS, 0.2)
        return statistics.median(end - start for start, end in self.pairs if start > began)

    @property
    def longest_pause(self) -> float:
        return max(later[1] - earlier[1] for earlier, later in pairwise(self.pairs))

    def _run(self) -> None:
        for number in count():
            if self._stopped.is_set():
                return
            began, path, body = time.monotonic(), f"/photos/{number % 100}", str(number).encode()
            try:
                answer = self._app.raw("PUT", path, body=body)
                answer = self._app.raw("GET", path) if answer.status == 200 else answer
            except OSError as error:
                self.failures.append(repr(error))
                continue
            if answer.body == body:
                self.pairs.append((began, time.monotonic()))
            else:
                self.failures.append(f"{answer.status} {answer.body!r}")


def start_cluster(cluster: ProductionCluster, command: str) -> None:
    first, *others = cluster.machines
    for machine in cluster.machines:
        cluster.authority.issue(machine.root / "etc/anvil/tls", machine.host.address)
    first.start(command)
    wait_until(lambda: cluster.is_ready(first), "the first node is ready", READY_SECONDS, 0.5)
    for machine, token in zip(others, _TOKEN.findall(first.log.read_text()), strict=False):
        cluster.join(machine, token)
    if others:
        cluster.wait_until_complete()


@contextmanager
def two_regions(directory: Path, sizes: tuple[int, int]) -> Iterator[tuple[ProductionCluster, ProductionCluster]]:
    if reason := why_not_isolated() or " ".join(missing_programs()):
        pytest.skip(reason)
    directory.chmod(0o755)
    with ExitStack() as stack:
        network, authority, clusters = Network(), Authority(directory), []
        stack.callback(network.close)
        for region, size in zip(("home", "europe"), sizes, strict=True):
            names = [f"{region}{number}" for number in range(size)]
            machines = [ClusterMachine(network.host(name), directory / name, None) for name in names]
            for machine in machines:
                stack.callback(machine.kill)
            clusters.append(ProductionCluster(network, machines, authority))
        home, europe = clusters
        single, several = sorted(clusters, key=lambda cluster: len(cluster.machines))
        hosts = [machine.host for machine in several.machines]
        stack.enter_context(network.delayed(single.machines[0].host, hosts, ROUND_TRIP_SECONDS))
        stack.enter_context(network.host("clients").entered())
        start_cluster(home, shell_block("deploy/cluster.md", "cluster init"))
        token = home.machines[0].anvil(shell_block("deploy/regions.md", "cluster token").removeprefix("anvil ")).stdout
        start_cluster(europe, shell_block("deploy/regions.md", "cluster init", {"TOKEN": token.strip()}))
        home.credentials = europe.credentials = read_credentials(home.machines[0].layout.root / "credentials.env")
        assert europe.app(europe.machines[0]).raw("PUT", "/photos").status == 200
        yield home, europe


@contextmanager
def cut(home: ProductionCluster, europe: ProductionCluster) -> Iterator[None]:
    with home.network.cut(*([machine.host for machine in cluster.machines] for cluster in (home, europe))):
        yield


def await_link(app: App, bucket: str) -> None:
    wait_until(lambda: app.raw("PUT", f"/{bucket}").status == 200, "the link is back", READY_SECONDS, 0.2)


def test_a_region_pauses_briefly_for_cuts_and_for_a_failover_of_the_global_database(tmp_path: Path) -> None:
    with two_regions(tmp_path, (3, 1)) as (home, europe):
        app = europe.app(europe.machines[0])
        writer = Writer(app)
        with writer.running():
            before = writer.watch(10)
            for number, seconds in enumerate(CUT_SECONDS):
                with cut(home, europe):
                    print(
                        f"In a cut of {seconds:g} s, requests took {writer.watch(seconds) / before:.2f} times as long."
                    )
                await_link(app, f"after-cut-{number}")
            (primary := home.primary).kill()
            killed_at = time.monotonic()
            await_link(app, "after-failover")
            print(f"A bucket was created {time.monotonic() - killed_at:.1f} s after the primary was killed.")
        print(f"The longest pause was {writer.longest_pause:.1f} s.")
        assert (writer.failures, writer.longest_pause <= PAUSE_SECONDS) == ([], True)

        home.others(primary)[0].anvil(f"admin credentials disable {home.credentials['AWS_ACCESS_KEY_ID']}")
        revoked_at = time.monotonic()
        wait_until(lambda: app.raw("GET", "/photos/0").status == 403, "the revocation has arrived")
        print(f"The first refusal came {time.monotonic() - revoked_at:.1f} s after the command had ended.")


def test_a_region_that_is_cut_off_fails_over_and_restarts(tmp_path: Path) -> None:
    with two_regions(tmp_path, (1, 3)) as (home, europe):
        primary = europe.primary
        survivor = europe.others(primary)[0]
        writer = Writer(europe.app(survivor))
        with cut(home, europe):
            with writer.running():
                writer.watch(5)
                primary.kill()
                writer.watch(5)
            print(f"The failover paused writes for {writer.longest_pause:.1f} s.")
            for machine in europe.others(primary):
                machine.kill()
            for machine in europe.machines:
                machine.start()
            europe.wait_until_complete()
            assert europe.app(primary).raw("GET", "/photos/0").status == 200
        for number, machine in enumerate(europe.machines):
            await_link(europe.app(machine), f"after-{number}")
        wait_until(
            lambda: not survivor.anvil("cluster status", check=False).returncode, "all is well", READY_SECONDS, 2
        )
        assert len(home.machines[0].database_status.members) == 1
