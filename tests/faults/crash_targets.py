"""What can be killed of a node, found by what the processes are called. Must not know what runs on it."""

from __future__ import annotations

import enum
import random
import signal
from collections.abc import Callable

from tests.integration.node.conftest import Node
from tests.support.process_tree import children_of, signal_all


class Target(enum.Enum):
    WORKER = "a worker"
    STEWARD = "the steward"
    SUPERVISOR = "the supervisor"
    POSTGRES = "PostgreSQL"
    BACKEND = "a process of PostgreSQL"
    WORKER_AND_POSTGRES = "a worker and PostgreSQL"


TARGETS = {
    Target.WORKER: 4,
    Target.STEWARD: 1,
    Target.SUPERVISOR: 3,
    Target.POSTGRES: 3,
    Target.BACKEND: 2,
    Target.WORKER_AND_POSTGRES: 1,
}
"""With how often each is drawn."""


def kill(target: Target, node: Node, chance: random.Random) -> None:
    """SIGKILL, at once. Where the process is just being replaced nothing is killed."""
    for find in _FINDERS[target]:
        pids = sorted(find(node))
        if pids:
            signal_all([chance.choice(pids)], signal.SIGKILL)


def _children(node: Node, beginning: str) -> list[int]:
    return [pid for name, pid in node.children().items() if name.startswith(beginning)]


def _backends(node: Node) -> list[int]:
    found: list[int] = []
    for server in _children(node, "postgres"):
        found += children_of(server)
    return found


Finder = Callable[[Node], list[int]]

_WORKERS: Finder = lambda node: _children(node, "anvil-worker")  # noqa: E731
_STEWARD: Finder = lambda node: _children(node, "anvil-steward")  # noqa: E731
_POSTGRES: Finder = lambda node: _children(node, "postgres")  # noqa: E731
_SUPERVISOR: Finder = lambda node: [node.process.pid]  # noqa: E731

_FINDERS: dict[Target, tuple[Finder, ...]] = {
    Target.WORKER: (_WORKERS,),
    Target.STEWARD: (_STEWARD,),
    Target.SUPERVISOR: (_SUPERVISOR,),
    Target.POSTGRES: (_POSTGRES,),
    Target.BACKEND: (_backends,),
    Target.WORKER_AND_POSTGRES: (_WORKERS, _POSTGRES),
}
