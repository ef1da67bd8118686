"""Eight pyiceberg writers append to one table while the primary's machine dies: `make proof NAME=iceberg`."""

from __future__ import annotations

import json
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.support.cluster.production import production_cluster
from tests.support.iceberg import Catalog
from tests.support.node_process import READY_SECONDS
from tests.support.programs.clients import Clients
from tests.support.waiting import wait_until

pytestmark = pytest.mark.timeout(1800)

COMMITS_PER_PHASE = 15


def test_a_failover_loses_and_doubles_no_row(tmp_path: Path) -> None:
    journal, stop_file, environment = tmp_path / "journal", tmp_path / "stop", tmp_path / "clients.env"
    journal.touch()
    with production_cluster(tmp_path) as cluster, ThreadPoolExecutor(1) as background:
        victim = cluster.primary
        apps = [cluster.app(machine) for machine in cluster.others(victim)]
        assert apps[0].raw("PUT", "/lake").status == 200
        # With retries, pyiceberg would notice and hide a conflict that was reported for an applied commit.
        Catalog(apps[0], "lake").create(properties={"commit.retry.num-retries": "0"})
        variables = {
            "AWS_ENDPOINT_URL": apps[0].url,
            "AWS_ACCESS_KEY_ID": apps[0].access_key,
            "AWS_SECRET_ACCESS_KEY": apps[0].secret_key,
            **dict.fromkeys(("AWS_CA_BUNDLE", "SSL_CERT_FILE"), cluster.authority.file),
        }
        environment.write_text("".join(f"{name}={value}\n" for name, value in variables.items()))
        clients, endpoints = Clients(environment, tmp_path), [app.url for app in apps] * 4
        writers = background.submit(clients.program, "iceberg_program", "write", "lake", journal, stop_file, *endpoints)

        def wait_for_commits() -> None:
            goal = journal.read_text().count("committed") + COMMITS_PER_PHASE
            wait_until(
                lambda: writers.done() or journal.read_text().count("committed") >= goal,
                "rows are appended",
                READY_SECONDS,
                0.2,
            )

        try:
            wait_for_commits()
            victim.kill()
            wait_for_commits()
        finally:
            stop_file.touch()
        writers.result()
        stored = Counter(map(str, json.loads(clients.program("iceberg_program", "read", "lake").splitlines()[0])))
    outcomes = dict(line.split() for line in journal.read_text().splitlines())
    tally = Counter((outcome, stored[number]) for number, outcome in outcomes.items())
    print(f"\nAttempts by outcome and by copies of their row: {dict(tally)}")
    assert stored.keys() <= outcomes.keys()
    assert set(tally) <= {("committed", 1), ("conflict", 0), ("unavailable", 0), ("unknown", 0), ("unknown", 1)}
    assert tally["committed", 1] >= 2 * COMMITS_PER_PHASE and tally["conflict", 0]
