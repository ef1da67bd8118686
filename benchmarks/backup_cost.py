"""Checks that the CPU time of backups grows linearly with the data, and that their memory use stays constant.

    python -m benchmarks.backup_cost [--kinds bytes,files+rows] [--scale 1]

The data grows tenfold through larger objects (`bytes`), more objects in shard files (`files`), or more inline objects
(`rows`). Combine kinds with `+`. Each step runs a backup command against a local folder. CPU time covers the command,
the node and its database, and memory is the command's peak. The CPU time of the same step on an empty node, which is
mostly Python's startup, is subtracted before the comparison.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from benchmarks import many_keys
from benchmarks.bench.process_cost import MIB, measure, settle
from benchmarks.bench.started import target_of
from benchmarks.bench.target import Target
from tests.support.node_process import NodeFailed, RunningNode, running_node

FACTOR = 10
MAX_CPU_FACTOR = 15.0
MIN_CPU_SECONDS = 1.0
"""Shorter times cannot be distinguished from the command's startup time."""
MAX_MORE_MIB = 12.0
"""The allowance for fixed-size buffers that a small backup does not fill. Unpacking a table uses up to 9 MiB."""
OPTIONS = {"ANVIL_SECRET_ENCRYPTION_KEY": "5be86d92a1f4c730" * 4, "INLINE_OBJECT_BYTES": "1024", "LOG_LEVEL": "warning"}
CLIENTS = 4

# A child inherits its parent's peak RSS, so the command is started from this small process.
_PEAK = """
import os, sys
quiet = [(os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0)]
_, status, used = os.wait4(os.posix_spawn(sys.argv[1], sys.argv[1:], os.environ, file_actions=quiet), 0)
print(used.ru_utime + used.ru_stime, used.ru_maxrss / 1024)
sys.exit(os.waitstatus_to_exitcode(status))
"""


@dataclass(frozen=True, slots=True)
class Step:
    seconds: float
    cpu_seconds: float
    peak_mib: float


def bucket_of(node: RunningNode) -> Target:
    return target_of(node, "anvil", disposable=True)


def put(node: RunningNode, count: int, size: int) -> None:
    target, body = bucket_of(node), os.urandom(size)
    keys = (f"{size}/{number:08}" for number in range(count))
    with ThreadPoolExecutor(CLIENTS) as clients:
        statuses = set(clients.map(lambda key: target.call("PUT", key, body=body)[0], keys))
    assert statuses <= {200}, statuses


def copy_rows(node: RunningNode, count: int) -> None:
    many_keys.fill(node.storage[0], bucket_of(node), many_keys.Node("rows", count, node.storage[0], scattered=True))


@dataclass(frozen=True, slots=True)
class Kind:
    unit: str
    amount: int
    fill: Callable[[RunningNode, int], None]


KINDS = {
    "bytes": Kind("MiB in 8 objects", 256, lambda node, mib: put(node, 8, mib * MIB // 8)),
    "files": Kind("objects of 4 KiB", 1_000, lambda node, count: put(node, count, 4096)),
    "rows": Kind("objects of 100 bytes", 30_000, copy_rows),
}


def run_measured(command: Sequence[str | Path], environment: Mapping[str, str]) -> Step:
    began = time.monotonic()
    ended = subprocess.run(
        [sys.executable, "-S", "-c", _PEAK, *command], env=environment, capture_output=True, text=True, check=False
    )
    seconds = time.monotonic() - began
    if ended.returncode:
        raise NodeFailed(f"{command} ended with {ended.returncode}: {ended.stderr[-2000:]}")
    cpu_seconds, peak_mib = map(float, ended.stdout.split())
    return Step(seconds, cpu_seconds, peak_mib)


def backup(node: RunningNode, verb: str, *arguments: str | Path) -> Step:
    before = measure({node.pid}).cpu_seconds
    step = run_measured(node.software.command(f"backup_{verb}", *map(str, arguments)), node.environment)
    return replace(step, cpu_seconds=step.cpu_seconds + measure({node.pid}).cpu_seconds - before)


@contextmanager
def new_node() -> Iterator[RunningNode]:
    with tempfile.TemporaryDirectory(prefix="anvil-backup-node-") as made:
        Path(made).chmod(0o755)
        with running_node(Path(made), workers=1, options=OPTIONS) as node:
            settle({node.pid})
            yield node


def steps_with(kinds: Sequence[Kind], scale: int) -> dict[str, Step]:
    steps = {}
    with tempfile.TemporaryDirectory(prefix="anvil-backup-") as made:
        place, copy = Path(made, "place"), Path(made, "copy")
        with new_node() as node:
            bucket_of(node).make_bucket()
            for kind in kinds:
                kind.fill(node, kind.amount * scale)
            settle({node.pid})
            steps["create"] = backup(node, "create", place)
            steps["create again"] = backup(node, "create", place)
            steps["verify"] = backup(node, "verify", place)
        with new_node() as node:
            # This node is empty, so keeping only its backup removes all object data.
            subprocess.run(["cp", "--archive", "--link", place, copy], check=True)
            steps["remove old ones"] = backup(node, "create", copy, "--keep", "1")
            assert not any(copy.glob("blobs/*/*"))
            steps["restore"] = backup(node, "restore", place)
        with new_node() as node:
            steps["restore a bucket"] = backup(node, "restore", place, "--bucket", bucket_of(node).bucket)
    return steps


def compare(empty: Mapping[str, Step], small: Mapping[str, Step], large: Mapping[str, Step]) -> bool:
    """Print the comparison table, and return whether every step is within the limits."""
    print(f"{'':18}{'seconds':>16}{'CPU seconds':>16}{'times':>7}{'peak MiB':>14}")
    is_well = True
    for name, start in empty.items():
        few, many = small[name], large[name]
        work, more_work = few.cpu_seconds - start.cpu_seconds, many.cpu_seconds - start.cpu_seconds
        factor = more_work / max(work, MIN_CPU_SECONDS)
        faults = ["TOO SLOW"] * (factor > MAX_CPU_FACTOR)
        faults += ["MEMORY GROWS"] * (many.peak_mib > few.peak_mib + MAX_MORE_MIB)
        is_well &= not faults
        print(
            f"{name:18}{few.seconds:8.1f}{many.seconds:8.1f}{few.cpu_seconds:8.1f}{many.cpu_seconds:8.1f}"
            f"{f'{factor:.1f}' if work >= MIN_CPU_SECONDS else '-':>7}{few.peak_mib:7.0f}{many.peak_mib:7.0f}",
            *faults,
            flush=True,
        )
    return is_well


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kinds", default="bytes,files+rows", help="default: %(default)s")
    parser.add_argument("--scale", type=int, default=1, help="so many times the data; default: %(default)s")
    asked = parser.parse_args()
    series = [names.split("+") for names in asked.kinds.split(",")]
    if unknown := [name for names in series for name in names if name not in KINDS]:
        parser.error(f"--kinds has {unknown[0]!r}: choose among {', '.join(KINDS)}")
    empty = steps_with((), 0)
    print("CPU seconds without objects:", ", ".join(f"{name} {step.cpu_seconds:.1f}" for name, step in empty.items()))
    is_well = True
    for names in series:
        kinds = [KINDS[name] for name in names]
        amounts = " and ".join(f"{kind.amount * asked.scale:,} {kind.unit}" for kind in kinds)
        print(f"\n{amounts}, and {FACTOR} times that", flush=True)
        is_well &= compare(empty, steps_with(kinds, asked.scale), steps_with(kinds, FACTOR * asked.scale))
    return 0 if is_well else 1


if __name__ == "__main__":
    sys.exit(main())
