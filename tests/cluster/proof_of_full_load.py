"""An hour of full load causes no failover: `make proof NAME=load`."""

from __future__ import annotations

import os
import random
import time
from collections import Counter
from contextlib import ExitStack
from pathlib import Path

import psutil
import pytest

from tests.support.cluster.production import production_cluster
from tests.support.cluster.production_load import request, under_load
from tests.support.requests.client_threads import ClientThreads
from tests.support.s3_node import App
from tests.support.waiting import wait_until

SECONDS = 60 * int(os.environ.get("MINUTES", "60"))
CLIENTS_PER_NODE = 8
SIZES = (1 << 10, 1 << 10, 100 << 10, 1 << 20)


class Flood(ClientThreads):
    """Overwrites and reads objects without a pause."""

    def __init__(self, app: App, name: str) -> None:
        super().__init__(name, CLIENTS_PER_NODE)
        self._app = app
        self.outcomes: Counter[str] = Counter()

    def _work(self, seed: str) -> None:
        choices = random.Random(seed)
        key = f"flood/{choices.getrandbits(64)}"
        while not self._stop.is_set():
            body, name = choices.randbytes(choices.choice(SIZES)), f"{key}/{choices.randrange(20)}"
            reply = request(self._app, "PUT", name, body)
            if reply is not None and reply.status == 200:
                reply = request(self._app, "GET", name)
            if reply is None:
                self.outcomes["unavailable"] += 1
            elif reply.status != 200:
                self.outcomes[f"status {reply.status}"] += 1
            else:
                self.outcomes["intact" if reply.body == body else "wrong content"] += 1


@pytest.mark.timeout(SECONDS + 1800)
def test_full_load_causes_no_failover(tmp_path: Path) -> None:
    with production_cluster(tmp_path) as cluster, under_load(cluster), ExitStack() as stack:

        def timelines() -> set[str]:
            return {
                path.name for each in cluster.machines for path in each.layout.postgres.glob("data/pg_wal/*.history")
            }

        primary, before, end = cluster.primary, timelines(), time.monotonic() + SECONDS
        floods = [Flood(cluster.app(machine), machine.host.name) for machine in cluster.machines]
        for flood in floods:
            flood.start()
            stack.callback(flood.stop)
        psutil.cpu_percent()
        wait_until(lambda: time.monotonic() >= end or timelines() != before, "the time is over", SECONDS + 60, 5)
        outcomes = sum((flood.outcomes for flood in floods), Counter[str]())
        print(f"\nProcessors: {psutil.cpu_percent()} % busy. Objects written and read: {dict(outcomes)}")
        assert (cluster.primary, timelines()) == (primary, before)
        assert not any("Starting an election" in machine.log.read_text() for machine in cluster.machines)
        assert outcomes.keys() - {"unavailable"} == {"intact"}
