"""Objects are linearizable registers, whatever happens to the nodes: single keys, any node, conditions too.

Takes as long as one likes: `make linearizability SECONDS=600`, not `make test`.
"""

from __future__ import annotations

import os
import secrets
from pathlib import Path

import pytest

from tests.support.cluster.cluster import running_cluster
from tests.support.cluster.nemesis import Nemesis
from tests.support.cluster.register_clients import BUCKET, RegisterClients

SECONDS = float(os.environ.get("LINEARIZABILITY_SECONDS", "60"))
SEED = os.environ.get("LINEARIZABILITY_SEED") or secrets.token_hex(4)
NODES = 5
CLIENTS = 10
PATIENCE_SECONDS = 6.0
"""Of a client with one request: then it does not know what became of it."""

pytestmark = pytest.mark.timeout(SECONDS * 2 + 900)

OPTIONS = {"LOG_LEVEL": "warning", "DELETE_GRACE_SECONDS": "1", "REPAIR_GRACE_SECONDS": "5"}


def test_every_history_has_an_order(tmp_path: Path) -> None:
    print(f"\nseed {SEED}")
    with running_cluster(tmp_path / "cluster", nodes=NODES, options=OPTIONS) as cluster:
        first = cluster.members[0].app
        assert first.raw("PUT", f"/{BUCKET}").status == 200
        apps = [member.app_of(member.access, timeout_seconds=PATIENCE_SECONDS) for member in cluster.members]
        clients, nemesis = RegisterClients(apps, SEED, count=CLIENTS), Nemesis(cluster, SEED)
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
