"""Objects are linearizable registers, whatever happens to the nodes: single keys, any node, conditions too.

The long tests include a short run. For a longer one, use `make proof NAME=linearizability MINUTES=10`.
"""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from tests.support.cluster.cluster import running_cluster
from tests.support.cluster.nemesis import Nemesis
from tests.support.cluster.register_clients import BUCKET, RegisterClients

SECONDS = 60 * float(os.environ.get("MINUTES", "0.5"))
NODES = 5
CLIENTS = 10
PATIENCE_SECONDS = 6.0
"""Of a client with one request: then it does not know what became of it."""

pytestmark = [pytest.mark.long, pytest.mark.timeout(SECONDS * 2 + 900)]

OPTIONS = {"LOG_LEVEL": "warning", "DELETE_GRACE_SECONDS": "1", "REPAIR_GRACE_SECONDS": "5"}


def test_the_history_of_every_key_is_linearizable(tmp_path: Path, seed: str) -> None:
    with running_cluster(tmp_path / "cluster", nodes=NODES, options=OPTIONS) as cluster:
        first = cluster.members[0].app
        assert first.raw("PUT", f"/{BUCKET}").status == 200
        apps = [member.app_of(member.access, timeout_seconds=PATIENCE_SECONDS) for member in cluster.members]
        clients, nemesis = RegisterClients(apps, seed, count=CLIENTS), Nemesis(cluster, seed)
        clients.start()
        try:
            nemesis.torment(SECONDS)
        finally:
            clients.stop()
        clients.read_all(first)
    print(f"faults: {dict(nemesis.done)}\nanswers: {dict(sorted(clients.answers.items()))}")
    operations = clients.assert_linearizable()
    print(f"{operations} operations on {len(clients.histories)} keys are linearizable")
    assert operations > 5 * SECONDS, "too few to mean anything"
