"""One node grows to three. Its objects are re-encoded while they are read, and survive the loss of that node.

It is part of `make proof NAME=cluster` and of the long tests.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterator

import pytest

from tests.support.cluster.cluster import Cluster, empty_cluster
from tests.support.crashes.crash_load import content
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

SECONDS = 300
SIZES = (300_000, 1 << 20, (3 << 20) + 7)
OBJECTS = {f"/held/{number}": content(str(number), SIZES[number % 3]) for number in range(30)}


@pytest.fixture
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Its first node, alone."""
    options = {"LOG_LEVEL": "warning", "DELETE_GRACE_SECONDS": "5"}
    with empty_cluster(tmp_path_factory.mktemp("growing") / "cluster", options=options) as cluster:
        first = cluster.add()
        first.start("--init-cluster")
        first.wait_ready()
        cluster.make_first_app()
        yield cluster


def test_objects_survive_losing_the_first_node_after_growing_to_three(cluster: Cluster) -> None:
    [first] = cluster.members
    assert first.app.raw("PUT", "/held").status == 200
    for path, body in OBJECTS.items():
        assert first.app.raw("PUT", path, body=body).status == 200
    others = [cluster.add({"BOOTSTRAP_ADDRS": first.cluster_address}) for _ in range(2)]
    for member in others:
        member.access = first.access
        member.start()
    for member in others:
        member.wait_ready()

    reads = itertools.cycle(OBJECTS.items())

    def all_are_coded_anew() -> bool:
        """Every look costs a read, by any node, of what may be changing at this moment."""
        path, body = next(reads)
        assert all(member.app.raw("GET", path).body == body for member in cluster.members)
        return bool(first.anvil("repair_status")["summary"]["coded_anew"] == len(OBJECTS))

    wait_until(all_are_coded_anew, "everything is coded anew", SECONDS)
    first.kill()
    for path, body in OBJECTS.items():
        assert others[0].app.raw("GET", path).body == body
