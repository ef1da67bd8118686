"""An in-memory task queue and lease table with the real fencing rules and a clock that the test controls."""

from __future__ import annotations

import itertools
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any


class ManualClock:
    """Stands still until a test moves it."""

    def __init__(self) -> None:
        self.seconds = 1000.0

    def monotonic(self) -> float:
        return self.seconds

    def now(self) -> datetime:
        return datetime(2026, 1, 1, tzinfo=UTC) + timedelta(seconds=self.seconds)


@dataclass
class MemoryTask:
    id: int
    kind: str
    payload: Mapping[str, Any]
    due: float
    attempts: int = 0
    dead: bool = False
    forgiven: int = 0
    running: bool = False
    last_error: str = ""


@dataclass(frozen=True)
class Claimed:
    id: int
    kind: str
    payload: Mapping[str, Any]
    attempts: int
    tries: int = 1


@dataclass(frozen=True)
class Count:
    kind: str
    state: str
    count: int
    oldest_seconds: float = 0.0


@dataclass
class MemoryTaskQueue:
    clock: ManualClock = field(default_factory=ManualClock)
    tasks: dict[int, MemoryTask] = field(default_factory=dict)
    failure: Exception | None = None
    """Raised by every call while set."""
    renewals: int = 0
    claims: int = 0
    questions: int = 0
    """For kinds with tasks."""

    _ids: Any = field(default_factory=lambda: itertools.count(1))

    def add(self, kind: str, **payload: Any) -> MemoryTask:
        task = MemoryTask(next(self._ids), kind, payload, self.clock.seconds)
        self.tasks[task.id] = task
        return task

    async def claim(
        self,
        kind: str,
        limit: int,
        lease_seconds: float,
        settle_seconds: float = 0.0,
        total: int | None = None,
        *,
        running: Sequence[Claimed] = (),
        one_bucket: bool = False,
    ) -> list[Claimed]:
        self._answer()
        self.claims += 1
        now = self.clock.seconds - settle_seconds
        if total is not None:
            limit = min(limit, total - sum(t.running for t in self.tasks.values() if t.kind == kind))
        found = [t for t in self.tasks.values() if t.kind == kind and not t.dead and t.due <= now][:limit]
        for task in found:
            task.attempts += 1
            task.running = True
            task.due = self.clock.seconds + lease_seconds
        return [
            Claimed(task.id, task.kind, task.payload, task.attempts, task.attempts - task.forgiven) for task in found
        ]

    async def kinds_with_tasks(self, kinds: Sequence[str]) -> set[str]:
        self._answer()
        self.questions += 1
        return {task.kind for task in self.tasks.values() if task.kind in kinds and not task.dead}

    async def renew(self, tasks: Sequence[Claimed], lease_seconds: float) -> set[int]:
        self._answer()
        self.renewals += 1
        held = {task.id for task in tasks if self._holds(task)}
        for each in held:
            self.tasks[each].due = self.clock.seconds + lease_seconds
        return held

    async def release(
        self, task: Claimed, reason: str | None = None, seconds: float = 0.0, *, priority: int | None = None
    ) -> bool:
        self._answer()
        if not self._holds(task):
            return False
        row = self.tasks[task.id]
        row.running, row.due, row.forgiven = False, self.clock.seconds + seconds, row.forgiven + 1
        row.last_error = reason or row.last_error
        return True

    def steal(self, task: MemoryTask) -> None:
        """As another worker does after the lease ran out."""
        task.attempts += 1

    async def complete(self, task: Claimed) -> bool:
        self._answer()
        if not self._holds(task):
            return False
        del self.tasks[task.id]
        return True

    async def fail(
        self, task: Claimed, error: str, retry_seconds: float | None, *, priority: int | None = None
    ) -> bool:
        self._answer()
        if not self._holds(task):
            return False
        row = self.tasks[task.id]
        row.last_error, row.running, row.dead = error, False, retry_seconds is None
        row.due = self.clock.seconds + (retry_seconds or 0.0)
        return True

    async def counts(self) -> list[Count]:
        self._answer()
        states = ["dead" if t.dead else "running" if t.running else "pending" for t in self.tasks.values()]
        pairs = list(zip((t.kind for t in self.tasks.values()), states, strict=True))
        return [Count(kind, state, pairs.count((kind, state))) for kind, state in sorted(set(pairs))]

    def _holds(self, task: Claimed) -> bool:
        row = self.tasks.get(task.id)
        return row is not None and row.attempts == task.attempts

    def _answer(self) -> None:
        if self.failure is not None:
            raise self.failure


class MemoryLeaseRows:
    """`steal` is another holder's doing after the lease ran out."""

    def __init__(self) -> None:
        self.holder = ""
        self.token = 0
        self.renewals = 0
        self.failure: Exception | None = None

    async def acquire(self, name: str, holder: str, ttl_seconds: float) -> int | None:
        if self.holder:
            return None
        self.holder, self.token = holder, self.token + 1
        return self.token

    async def renew(self, name: str, holder: str, token: int, ttl_seconds: float) -> bool:
        if self.failure is not None:
            raise self.failure
        self.renewals += 1
        return (self.holder, self.token) == (holder, token)

    async def release(self, name: str, holder: str, token: int) -> None:
        if (self.holder, self.token) == (holder, token):
            self.holder = ""

    def steal(self, holder: str) -> None:
        self.holder, self.token = holder, self.token + 1


class MemoryPassRows(MemoryLeaseRows):
    """With a cursor, as the real ones have."""

    def __init__(self) -> None:
        super().__init__()
        self.cursor: Any = None
        self.saves = 0

    async def save_cursor(self, name: str, holder: str, token: int, cursor: Any) -> bool:
        if (self.holder, self.token) != (holder, token):
            return False
        self.cursor, self.saves = cursor, self.saves + 1
        return True

    async def read_cursor(self, name: str) -> Any:
        return self.cursor
