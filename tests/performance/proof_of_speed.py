"""The speeds that the README states hold beside MinIO: `make proof NAME=speed`. It needs a quiet machine.

The proof runs the commands of docs/benchmarks.md and reads its expectations from the README.
"""

from __future__ import annotations

import re
import subprocess
import sys

import pytest

from tests.support.node_process import ROOT
from tests.support.programs.other_stores import program

pytestmark = pytest.mark.timeout(3600)

README = (ROOT / "README.md").read_text()
LEAST_SHARE = 2 / 3
"""The README states that a ratio can differ by a third."""


def ratios_to(peer: str, arguments: str) -> dict[str, float]:
    """Run the benchmark, and return Anvil's rate divided by the peer's for each request, such as "PUT 1 KiB"."""
    command = [sys.executable, "-m", "benchmarks.bench", f"--peers={peer}={program('minio')}", *arguments.split()]
    output = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=False)
    print(output.stdout)
    assert output.returncode == 0
    table = [[field.strip() for field in line.split("|")] for line in output.stdout.splitlines() if line[:1] == "|"]
    start, column = next(
        (number, place)
        for number, row in enumerate(table)
        for place, field in enumerate(row)
        if field.startswith(f"ours : {peer}")  # A cluster's heading also has its number of nodes.
    )
    return {row[1][:3].upper() + row[1][3:]: float(row[column]) for row in table[start + 2 :]}


def test_one_node_reaches_the_ratios_of_the_readme() -> None:
    rows = re.findall(r"^\| ((?:PUT|GET) \d+ \w+) \| ([\d.]+) \|$", README, re.MULTILINE)
    assert rows, "The README has no table of speeds."
    measured = ratios_to(
        "minio",
        "--stores 6 --sizes 1k,16m,256m --clients 16 --most-requests 4000 --most-bytes 1g --total-seconds 45",
    )
    assert {
        request: measured[request] for request, ratio in rows if measured[request] < float(ratio) * LEAST_SHARE
    } == {}


def test_three_nodes_are_faster_for_objects_of_one_kibibyte() -> None:
    assert "On three nodes, Anvil is faster for objects of 1 KiB" in README
    measured = ratios_to(
        "minio-encrypted", "--no-node --production --sizes 1k --clients 16 --most-requests 4000 --most-bytes 768m"
    )
    assert len(measured) == 2
    assert {request: ratio for request, ratio in measured.items() if ratio <= 1} == {}
