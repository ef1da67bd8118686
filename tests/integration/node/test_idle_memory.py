"""What keeps an idle node small: shared imports, unloaded features and a trimmed heap."""

from __future__ import annotations

import json
import re
import subprocess
import sys

from tests.integration.node.conftest import StartNode
from tests.support.node_process import ROOT

UNUSED_LIBRARIES = {"numpy", "duckdb", "sqlglot", "PIL", "botocore", "opentelemetry", "nats"}
SERVING_LIBRARIES = {"grpc", "aiohttp", "uvicorn", "s3gateway"}

# The allocator's settings apply to a whole process, so this runs in its own.
BURST = """
import asyncio
from anvil_site.node.processes.idle_memory import HeapTrimmer, anonymous_bytes
from anvil_site.node.processes.process_setup import prepare_process

prepare_process()
cpu_seconds, growth, start = 0, [], anonymous_bytes()
trimmer = HeapTrimmer(lambda: cpu_seconds)
idle_steward_seconds = 1.5
for mib, used_seconds in [(64, 10), (0, idle_steward_seconds), (10, 0)]:
    buffers = [b"x" * (1 << 20) for _ in range(mib)]
    del buffers
    cpu_seconds += used_seconds
    asyncio.run(trimmer.trim_if_idle())
    growth.append((anonymous_bytes() - start) >> 20)
print(growth)
"""


def imported_modules(log: str) -> list[str]:
    return re.findall(r"^import time: +\d+ \| +\d+ \| +([\w.]+)$", log, re.MULTILINE)


def test_free_buffers_are_returned_only_after_a_burst_has_ended() -> None:
    busy, idle, after_small_request = json.loads(subprocess.check_output([sys.executable, "-c", BURST], cwd=ROOT))
    assert busy > 60
    assert idle < 4
    assert after_small_request > 8


def test_a_new_node_loads_only_what_it_needs_and_shares_it(start_node: StartNode) -> None:
    node = start_node(environ={"PYTHONPROFILEIMPORTTIME": "1"})
    node.wait_ready()
    _, supervisor, children = node.log.read_text().split("imported package", 2)
    before_fork, after_fork = children.split("Process started", 1)
    assert not (UNUSED_LIBRARIES | SERVING_LIBRARIES).intersection(imported_modules(supervisor))
    assert not UNUSED_LIBRARIES.intersection(imported_modules(children))
    assert SERVING_LIBRARIES.issubset(imported_modules(before_fork))
    assert [name for name in imported_modules(after_fork) if name.startswith(("s3gateway", "authzed", "uvloop"))] == []
