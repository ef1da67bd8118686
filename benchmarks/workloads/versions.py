"""Starts a node from this checkout and, with `--before`, a node from another checkout for comparison."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from time import monotonic
from typing import Any

from benchmarks.bench.started import target_of
from benchmarks.bench.target import Target
from benchmarks.limits.memory import NodeMemory
from tests.support.node_process import PRESENT, RunningNode, Software, running_node
from tests.support.s3_node import App

OPTIONS = {"DELETE_GRACE_SECONDS": "0"}
"""Deleted data is reclaimed immediately, so that the disk needs room for only one large object."""
PATIENT = {"read_timeout": 3600, "max_pool_connections": 8}


@dataclass(frozen=True, slots=True)
class Figures:
    """The cost of an action to a node and its database. `mib` is the highest peak RSS of any one process."""

    cpu_seconds: float
    seconds: float
    mib: float


@dataclass(frozen=True, slots=True)
class Version:
    """A running node of one Anvil version. `s3` is a boto3 client for it."""

    name: str
    node: RunningNode
    target: Target
    s3: Any = field(repr=False)

    def cost_of(self, action: Callable[[], object]) -> Figures:
        memory = NodeMemory(self.node.pid)
        memory.reset()
        cpu_seconds, began = self.target.cost().cpu_seconds, monotonic()
        action()
        took = monotonic() - began
        return Figures(self.target.cost().cpu_seconds - cpu_seconds, took, max(memory.peaks_mib().values()))


@contextmanager
def running_versions(folder: Path, before: Path | None, stores: int) -> Iterator[list[Version]]:
    """Start the nodes and yield them, with the current version last."""
    wanted = {} if before is None else {"before": Software(before, str(before / ".venv" / "bin" / "python"))}
    with ExitStack() as running:
        versions = []
        for name, software in {**wanted, "now": PRESENT}.items():
            started = running_node(folder / name, stores=stores, options=OPTIONS, software=software)
            node = running.enter_context(started)
            s3 = App(node.url, node.region, node.access_key, node.secret_key).s3(**PATIENT)
            target = target_of(node, name, disposable=True)
            target.make_bucket()
            versions.append(Version(name, node, target, s3))
        yield versions
