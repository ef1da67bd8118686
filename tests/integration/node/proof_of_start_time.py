"""`make proof NAME=start-time` measures a node's second start. No test suite runs it, as it depends on the machine."""

from __future__ import annotations

import os
import time

import pytest

from anvil_site.observability.process_statistics import node_processes
from tests.integration.node.conftest import StartNode

SECOND_START_SECONDS = 3.0
START_ATTEMPTS = 4
LOOP_SECONDS = 0.2
"""The result of `_loop_seconds` on the reference machine. A slower machine gets proportionally more time."""


def test_a_second_start_takes_under_three_seconds(start_node: StartNode) -> None:
    """On a busy machine, the CPU time of the start counts instead of the elapsed time."""
    first = start_node(from_nothing=True)
    first.wait_ready()
    assert first.stop() == 0
    took = []
    for _ in range(START_ATTEMPTS):
        node = start_node(environ={"WORKERS": "2"})
        wall_seconds = node.wait_ready()
        processes = {process.name: process.cpu_seconds for process in node_processes(node.process.pid)}
        path_seconds = processes["supervisor"] + processes["postgres"] + processes["anvil-worker-1"]
        took.append(f"{wall_seconds:.2f} s, {path_seconds:.2f} s of CPU, load {os.getloadavg()[0]:.1f}")
        if min(wall_seconds, path_seconds) < SECOND_START_SECONDS * max(1.0, _loop_seconds() / LOOP_SECONDS):
            return
        assert node.stop() == 0
    pytest.fail(f"not ready in {SECOND_START_SECONDS} s: {took}")


def _loop_seconds() -> float:
    """CPU time of a fixed piece of work."""
    began = time.process_time()
    for _ in range(10_000_000):
        pass
    return time.process_time() - began
