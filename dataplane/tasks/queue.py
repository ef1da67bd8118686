"""The worker's interface to the task queue, implemented by `dataplane.metadata.tasks.task_rows`."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Any, Protocol

from dataplane.tasks.registry import TaskPayload


class ClaimedTask(Protocol):
    @property
    def id(self) -> int: ...

    @property
    def kind(self) -> str: ...

    @property
    def payload(self) -> TaskPayload: ...

    @property
    def tries(self) -> int:
        """The number of attempts, including this one and those whose worker crashed."""
        ...


class TaskCount(Protocol):
    @property
    def kind(self) -> str: ...

    @property
    def state(self) -> str:
        """The state of the tasks: `pending` (due), `waiting` (not due yet), `running` or `dead`."""
        ...

    @property
    def count(self) -> int: ...

    @property
    def oldest_seconds(self) -> float:
        """The time for which the oldest of these tasks has been due."""
        ...


class TaskQueue(Protocol):
    """A queue of background tasks.

    Claims are fenced: if the worker has lost a task, `complete`, `fail` and `release` change nothing and return
    False.
    """

    async def claim(
        self,
        kind: str,
        limit: int,
        lease_seconds: float,
        settle_seconds: float = 0.0,
        total: int | None = None,
        *,
        running: Sequence[Any] = (),
        one_bucket: bool = False,
    ) -> Sequence[ClaimedTask]:
        """Claim up to `limit` tasks that have been due for `settle_seconds`.

        Tenants and buckets take turns, and those with fewer `running` tasks go first. A bucket's own tasks are taken by
        priority and then oldest first. With `one_bucket`, all claimed tasks belong to the same bucket.

        `total` limits the number of tasks of this kind that run concurrently across all processes.
        """
        ...

    async def kinds_with_tasks(self, kinds: Sequence[str]) -> Collection[str]:
        """Return the subset of `kinds` that have tasks, due or not. Idle workers poll with this one cheap query."""
        ...

    async def renew(self, tasks: Sequence[Any], lease_seconds: float) -> Collection[int]:
        """Extend the tasks' leases by `lease_seconds` from now, and return the ids that this process still holds."""
        ...

    async def complete(self, task: Any) -> bool:
        """Mark a task as finished. Return False if it was lost."""
        ...

    async def fail(self, task: Any, error: str, retry_seconds: float | None, *, priority: int | None = None) -> bool:
        """Record a failure and schedule a retry.

        If `retry_seconds` is None, the task is marked dead. If `priority` is None, the priority is unchanged.
        """
        ...

    async def release(
        self, task: Any, reason: str | None = None, seconds: float = 0.0, *, priority: int | None = None
    ) -> bool:
        """Make the task due in `seconds` without counting the attempt: it was postponed, or its worker is stopping."""
        ...

    async def complete_many(self, tasks: Sequence[Any]) -> Collection[int]:
        """Complete as many of the tasks as one statement can, and return their ids. Use `complete` for the others."""
        ...

    async def release_many(self, delays: Sequence[tuple[Any, str, float, int | None]]) -> Collection[int]:
        """Do the same for `release`, with its arguments for each task."""
        ...

    async def counts(self) -> Sequence[TaskCount]: ...
