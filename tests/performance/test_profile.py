"""`make bench NAME=profile` finds the functions that take the time, in processes that know nothing of it."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

from benchmarks.bench.process_cost import by_process
from benchmarks.profile.samples import injected, sampling
from tests.support.node_process import ROOT
from tests.support.waiting import wait_until

BUSY = """
from dataplane.checksums import Crc64NvmeDigest
digest, data = Crc64NvmeDigest(), bytes(1 << 20)
while True:
    digest.update(data)
"""


def test_the_busy_function_of_another_process_is_named(tmp_path: Path) -> None:
    environment = os.environ | injected(tmp_path)
    with subprocess.Popen([sys.executable, "-c", BUSY], cwd=ROOT, env=environment) as process:
        try:
            wait_until(lambda: list(tmp_path.glob("*.here")), "the process can be sampled")

            def spent() -> float:
                return by_process({process.pid})[process.pid][1]

            wait_until(lambda: spent() > 0.5, "its imports are done")
            with sampling(tmp_path) as seconds:
                before = spent()
                wait_until(lambda: spent() > before + 0.3, "the process was busy")
        finally:
            process.kill()
    busiest = max(seconds, key=lambda name: seconds[name])
    assert busiest == "dataplane/checksums.py Crc64NvmeDigest.update"
    assert seconds[busiest] > 0.1
