"""The queue as the worker sees it; `dataplane.metadata.tasks.task_rows` is it. Must not know: tables, single kinds."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Any, Protocol

from dataplane.tasks.registry import Payload


class ClaimedTask(Protocol):
    @property
    def id(self) -> int: ...

    @property
    def kind(self) -> str: ...

    @property
    def payload(self) -> Payload: ...

    @property
    def tries(self) -> int:
        """Counts this one; crashed ones too."""
        ...


class TaskCount(Protocol):
    @property
    def kind(self) -> str: ...

    @property
    def state(self) -> str:
        """`pending` (due), `waiting` (its time has not come), `running` or `dead`."""
        ...

    @property
    def count(self) -> int: ...

    @property
    def oldest_seconds(self) -> float:
        """How long the longest waiting of them has been due."""
        ...


class TaskQueue(Protocol):
    """The rows; `dataplane.metadata.tasks.task_rows` has them. Claims are fenced: who lost a task changes nothing."""

    async def claim(
        self, kind: str, limit: int, lease_seconds: float, settle_seconds: float = 0.0, total: int | None = None
    ) -> Sequence[ClaimedTask]:
        """Tasks that have been due for `settle_seconds`, by priority, the longest waiting first; at most as many as
        leave no more than `total` of the kind running everywhere."""
        ...

    async def kinds_with_tasks(self, kinds: Sequence[str]) -> Collection[str]:
        """Those of `kinds` of which there are tasks, due or not: one cheap question while there is nothing to do."""
        ...

    async def renew(self, tasks: Sequence[Any], lease_seconds: float) -> Collection[int]:
        """The ids of those that are still this process's, for another `lease_seconds`."""
        ...

    async def complete(self, task: Any) -> bool:
        """This and the next two: False where the task was lost; nothing changed then."""
        ...

    async def fail(self, task: Any, error: str, retry_seconds: float | None, *, priority: int | None = None) -> bool:
        """`retry_seconds` None: the task is dead. `priority` None: as it was."""
        ...

    async def give_back(self, task: Any, reason: str | None = None, seconds: float = 0.0) -> bool:
        """Make the task due in `seconds` without counting the attempt: it was postponed, or its worker is stopping."""
        ...

    async def counts(self) -> Sequence[TaskCount]: ...
