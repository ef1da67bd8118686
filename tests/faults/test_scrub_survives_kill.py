"""A steward killed in the middle of a scrub: the next one goes on where the last stood, and finds what is ahead."""

from __future__ import annotations

import os
import random
import signal
from pathlib import Path
from typing import Any

import psycopg
import pytest

from anvil_durability.databases.postgres import REGIONAL_DATABASE, running_socket_dir, socket_url
from dataplane.jobs.scans.passes import PassState
from tests.support.crashes.damage import flip
from tests.support.crashes.damaged_node import DamagedNode, damaged_node
from tests.support.waiting import wait_until

pytestmark = pytest.mark.slow

OBJECTS = 30
NAME = "scrub/1"


def asked(url: str, query: str, *parameters: object) -> list[tuple[Any, ...]]:
    with psycopg.connect(url, autocommit=True) as connection:
        return connection.execute(query, parameters).fetchall()


def state(url: str) -> PassState:
    [(cursor,)] = asked(url, "SELECT cursor FROM lease WHERE name = %s", NAME)
    return PassState.of(cursor)


def steward(node: DamagedNode) -> int:
    try:
        return node.child("steward")
    except AssertionError, OSError:
        return 0


@pytest.mark.long
def test_a_killed_scrub_resumes_from_its_cursor(tmp_path: Path) -> None:
    # Some four files a second: the pass takes long enough to be killed.
    options = {"SCRUB_BYTES_PER_SECOND": "512KiB", "SCRUB_INTERVAL_SECONDS": "86400"}
    with damaged_node(tmp_path / "node", options=options) as node:
        socket_dir = running_socket_dir(node.store(1) / "postgres")
        assert socket_dir is not None
        url = socket_url(socket_dir, REGIONAL_DATABASE)
        wait_until(lambda: asked(url, "SELECT 1 FROM lease WHERE name = %s AND cursor ? 'last'", NAME), "a first pass")
        wait_until(lambda: state(url).last is not None, "the pass over the empty store has ended")
        for number in range(OBJECTS):
            node.put(f"key-{number}", random.Random(number).randbytes(70_000))
        files = node.shards(1)
        assert len(files) == OBJECTS
        asked(url, "UPDATE lease SET cursor = cursor || '{\"requested\": {}}' WHERE name = %s RETURNING 1", NAME)

        before = wait_until(lambda: (now := state(url)).counts.get("good", 0) >= 8 and now, "a third is done")
        killed = node.child("steward")
        os.kill(killed, signal.SIGKILL)
        before = state(url)
        assert before.began is not None
        done = before.counts["good"]
        assert done < OBJECTS - 2, "killed in the middle"
        # One behind the place, one ahead of it.
        flip(files[0], 200)
        flip(files[-1], 200)

        wait_until(lambda: steward(node) not in (0, killed), "another steward")
        # As if the half minute were over for which a dead holder's lease runs on.
        asked(url, "UPDATE lease SET expires = clock_timestamp() WHERE name = %s RETURNING 1", NAME)
        after = wait_until(lambda: (now := state(url)).began != before.began and now, "the pass has ended")
        assert after.last is not None
        assert after.last.began == before.began, "the same pass"
        assert after.last.counts["good"] == OBJECTS - 1, "all but the one ahead, each counted once"
        assert after.last.counts["corrupt"] == 1
        node.read_all()
