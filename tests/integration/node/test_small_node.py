"""A node under a small memory limit serves and does its background work in one child process."""

from __future__ import annotations

import os
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import pytest

from anvil_site.configuration.resources import MIB
from benchmarks.bench.process_cost import by_process
from tests.support.crashes.crash_load import content
from tests.support.memory_limit import memory_limit
from tests.support.node_process import RunningNode, running_node
from tests.support.s3_node import App
from tests.support.temporary_files import tmp_path_on_a_drive
from tests.support.waiting import wait_until

__all__ = ["tmp_path_on_a_drive"]  # Files in memory would count towards the limit.

pytestmark = pytest.mark.long

OPTIONS = {"WORKERS": "auto", "DELETE_GRACE_SECONDS": "0", "METADATA_SNAPSHOT_INTERVAL_SECONDS": "0"}


def children(node: RunningNode) -> dict[str, int]:
    return {name: pid for pid, (name, _) in by_process({node.pid}).items() if name.startswith("anvil-")}


def test_one_child_serves_and_cleans_up_even_after_it_was_killed(tmp_path: Path) -> None:
    with memory_limit(384 * MIB) as limit, running_node(tmp_path, options=OPTIONS, launcher=limit.launcher) as node:
        s3 = App(node.url, node.region, node.access_key, node.secret_key).s3()
        s3.create_bucket(Bucket="small")
        bodies = {str(number): content(str(number), 32 * MIB) for number in range(8)}
        with ThreadPoolExecutor(len(bodies)) as threads:
            list(threads.map(lambda key: s3.put_object(Bucket="small", Key=key, Body=bodies[key]), bodies))
        assert node.manage("smoke")
        assert httpx.get(f"http://127.0.0.1:{node.admin_port}/admin/", follow_redirects=True, timeout=120).is_success
        [(name, pid)] = children(node).items()
        assert name == "anvil-worker-1"

        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: children(node).get(name, pid) != pid, "the child is replaced")
        for key, body in bodies.items():
            assert s3.get_object(Bucket="small", Key=key)["Body"].read() == body
            s3.delete_object(Bucket="small", Key=key)
        wait_until(lambda: not any(node.storage[0].glob("shards/*/*/*")), "the shards are deleted")
        assert limit.killed_processes() == 0
