"""The nodes that are measured: one of this checkout, and with `--before` one of another beside it."""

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
"""The disk is to have room for one large object, not for all that were there."""
PATIENT = {"read_timeout": 3600, "max_pool_connections": 8}


@dataclass(frozen=True, slots=True)
class Figures:
    """What something cost a node with its database; `mib` is the largest resident set of one process meanwhile."""

    cpu_seconds: float
    seconds: float
    mib: float


@dataclass(frozen=True, slots=True)
class Version:
    """A running node; `s3` is boto3 for it."""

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
    """The present one is the last."""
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
