"""A first region steps down only for a fresh answer from a member that it knows."""

from __future__ import annotations

import time
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace

import pytest

from anvil_durability.cluster import home_claims, protocol
from anvil_durability.cluster.certificates import key_fingerprint, load_key
from anvil_durability.cluster.enrollment import create_cluster
from anvil_durability.cluster.home_claims import HomeClaim, Peer
from anvil_durability.cluster.membership import ClusterFiles, require_membership
from anvil_durability.cluster.protocol import EnrollmentServer, Message
from anvil_site.cluster.shared_options import initial_shared_options
from anvil_site.configuration.option_sources import load_options
from tests.integration.enrollment.test_exchange import Machines

GENERATION = 7


class Clusters:
    """A home that knows the promoted cluster, and a stranger that claims a promotion too."""

    def __init__(self, directory: Path) -> None:
        machines = Machines(directory)
        self.home, self.promoted, self.stranger = files = [machines.files(number) for number in range(3)]
        for number, each in enumerate(files):
            shared = initial_shared_options(load_options({}), each.layout)
            create_cluster(machines.candidate(number), shared, database_nodes=1, expires_at=datetime.now(UTC))
        for each in (self.promoted, self.stranger):
            own = {"cluster_id": require_membership(each.layout).cluster_id}
            home_claims.follow(each.layout, HomeClaim(GENERATION, own))
        record, key = require_membership(self.promoted.layout), load_key(self.promoted.key).public_key()
        home_claims.save_peers(self.home.layout, [Peer(record.cluster_id, record.node, key_fingerprint(key), True)], [])

    def claim_from(self, respond: Callable[[Message], Message]) -> HomeClaim | None:
        """Return what the home believes if the promoted cluster's port answers in this way."""
        node = require_membership(self.promoted.layout).node
        server = EnrollmentServer((node.address, node.enrollment_port), self.promoted, respond)
        try:
            return home_claims.ask_peers(self.home.layout)
        finally:
            server.stop()


def answer(files: ClusterFiles, request: Message) -> Message:
    return home_claims.answer(files.layout, request["challenge"])


def test_a_stranger_and_an_earlier_answer_are_ignored(tmp_path: Path) -> None:
    clusters = Clusters(tmp_path)
    earlier = answer(clusters.promoted, {"challenge": "0" * 32})
    assert clusters.claim_from(lambda _: earlier) is None
    assert clusters.claim_from(lambda request: answer(clusters.stranger, request)) is None
    key = {"public_key": earlier["public_key"]}
    assert clusters.claim_from(lambda request: {**answer(clusters.stranger, request), **key}) is None


def test_a_home_steps_down_although_the_clocks_differ(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def answer_an_hour_ahead(request: Message) -> Message:
        with monkeypatch.context() as patch:
            patch.setattr(protocol, "time", SimpleNamespace(time=lambda: time.time() + 3600, monotonic=time.monotonic))
            return answer(clusters.promoted, request)

    clusters = Clusters(tmp_path)
    claim = clusters.claim_from(answer_an_hour_ahead)
    assert claim is not None and home_claims.follow(clusters.home.layout, claim)
    record = require_membership(clusters.home.layout)
    assert (record.is_guest, record.promotion) == (True, GENERATION)
    assert clusters.claim_from(answer_an_hour_ahead) is None
