"""Describes the task kinds and periodic jobs that a process runs."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from dataplane.tasks.rules import RetryPolicy

TaskPayload = Mapping[str, Any]

IDLE_INTERVAL_SECONDS = 30.0
"""The `PeriodicJob.rest_seconds` of jobs whose work can become due with time, without a database change."""
LONG_IDLE_INTERVAL_SECONDS = 120.0
"""The `PeriodicJob.rest_seconds` of jobs that get new work only from a database change."""


class FailedWithPriority(Exception):
    """A task failure that also sets the task's priority for future attempts."""

    def __init__(self, reason: str, *, priority: int | None = None) -> None:
        super().__init__(reason)
        self.priority = priority


class TaskPostponed(Exception):
    """Delays a task by at least `seconds` without counting as a failure, and optionally changes its priority.

    An empty `reason` means that the task only gave up its turn, which operators do not see as an error.
    """

    def __init__(self, reason: str, seconds: float, *, priority: int | None = None) -> None:
        super().__init__(reason)
        self.seconds = seconds
        self.priority = priority


def _always() -> bool:
    return True


@dataclass(frozen=True, slots=True)
class TaskBatching:
    """Lets the tasks of a kind run together. They are claimed and recorded with one statement each."""

    run: Callable[[Sequence[TaskPayload]], Awaitable[Sequence[Exception | None]]]
    """The function that performs a batch, and returns each task's exception or None. Raising one fails them all."""
    size: int
    gather_seconds: float
    """The wait after a batch that was not full, in which more tasks become due."""
    one_bucket: bool = False
    """Whether a batch has the tasks of only one bucket, so that a slow bucket delays no other."""


@dataclass(frozen=True, slots=True)
class TaskDefinition:
    """A kind of task and its limits.

    `run` must re-read all state and be idempotent, because a task may run twice, even concurrently.
    """

    name: str
    run: Callable[[TaskPayload], Awaitable[None]]
    """The function that performs a task.

    Any exception is a failure, except `TaskPostponed`, which only delays the task. `FailedWithPriority` also changes
    its priority.
    """
    retry: RetryPolicy = field(default_factory=RetryPolicy)
    concurrency: int = 4
    """The maximum number of concurrent tasks or batches of this kind in one process."""
    total: int | None = None
    """The maximum number of concurrent tasks of this kind in the whole region, or None for no limit."""
    lease_seconds: float = 60.0
    """The time for which a dead worker's task stays unavailable. A live worker renews the lease while it works."""
    longest_seconds: float = 3600.0
    """The timeout of one attempt, after which it is cancelled and counts as failed."""
    settle_seconds: float = 0.0
    """The time that a task waits in the queue before its first attempt."""
    wanted: Callable[[], bool] = _always
    """A function that returns whether this process may start new tasks. Running tasks are not affected."""
    batching: TaskBatching | None = None

    def __post_init__(self) -> None:
        if self.concurrency < 1 or (self.total is not None and self.total < 1):
            raise ValueError(f"task kind {self.name!r}: of a kind at least one must be allowed to run")
        if self.lease_seconds <= 0 or self.longest_seconds <= 0:
            raise ValueError(f"task kind {self.name!r}: the lease and the longest attempt must be more than 0 seconds")


@dataclass(frozen=True, slots=True)
class PeriodicJob:
    """An idempotent job without arguments that runs at startup and then at regular intervals."""

    name: str
    run: Callable[[], Awaitable[None]]
    every_seconds: float
    rest_seconds: float = 0.0
    """The interval while nothing is committed to the databases, for jobs that depend only on their rows.

    It has an effect only if it exceeds `every_seconds`. The job must not write anything when it has nothing to do.
    """
    is_aligned: bool = False
    """Whether to run at multiples of the interval, and therefore at the same time on all nodes.

    Heartbeats then wake the resting jobs once, instead of once for each node. A job under a lease must not be aligned,
    because the same node would always get it.
    """
    reads_only_topology: bool = False
    """Whether only a change of the topology, such as nodes and stores, ends the job's rest, instead of any commit."""

    def __post_init__(self) -> None:
        if self.every_seconds <= 0:
            raise ValueError(f"periodic job {self.name!r}: the period must be more than 0")


class TaskRegistry:
    """The task kinds of a process, indexed by name."""

    def __init__(self, kinds: Iterable[TaskDefinition]) -> None:
        self._kinds: dict[str, TaskDefinition] = {}
        for kind in kinds:
            if kind.name in self._kinds:
                raise ValueError(f"the task kind {kind.name!r} is registered twice")
            self._kinds[kind.name] = kind

    def __iter__(self) -> Iterator[TaskDefinition]:
        return iter(self._kinds.values())

    def __getitem__(self, name: str) -> TaskDefinition:
        return self._kinds[name]

    def __len__(self) -> int:
        return len(self._kinds)
