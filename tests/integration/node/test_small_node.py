"""A node under a small memory limit serves and does its background work in one child process."""

from __future__ import annotations

import os
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from anvil_site.configuration.resources import MIB, RESOURCES_VARIABLE
from benchmarks.bench.process_cost import by_process
from tests.support.crashes.crash_load import content
from tests.support.node_process import RunningNode, running_node
from tests.support.s3_node import App
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

OPTIONS = {RESOURCES_VARIABLE: f"4,{384 * MIB}", "WORKERS": "auto", "DELETE_GRACE_SECONDS": "0"}


def children(node: RunningNode) -> dict[str, int]:
    return {name: pid for pid, (name, _) in by_process({node.pid}).items() if name.startswith("anvil-")}


def test_one_child_serves_and_cleans_up_even_after_it_was_killed(tmp_path: Path) -> None:
    with running_node(tmp_path, options=OPTIONS | {"METADATA_SNAPSHOT_INTERVAL_SECONDS": "0"}) as node:
        s3 = App(node.url, node.region, node.access_key, node.secret_key).s3()
        s3.create_bucket(Bucket="small")
        bodies = {str(number): content(str(number), 5 * MIB) for number in range(8)}
        with ThreadPoolExecutor(len(bodies)) as threads:
            list(threads.map(lambda key: s3.put_object(Bucket="small", Key=key, Body=bodies[key]), bodies))
        assert node.manage("smoke")
        [(name, pid)] = children(node).items()
        assert name == "anvil-worker-1"

        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: children(node).get(name, pid) != pid, "the child is replaced")
        for key, body in bodies.items():
            assert s3.get_object(Bucket="small", Key=key)["Body"].read() == body
            s3.delete_object(Bucket="small", Key=key)
        wait_until(lambda: not any(node.storage[0].glob("shards/*/*/*")), "the shards are deleted")
