"""The regional task queue. Tasks are claimed with a lease, renewed, and then completed or rescheduled.

All times use the database's clock. A claim moves `due` to the end of its lease, so a task becomes available again if
its worker dies. `attempts` is the fencing token that prevents that worker from changing the task later.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass

from dataplane.metadata.database.arrays import Int8Array, TextArray
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import TASK, statement
from dataplane.metadata.tasks.subqueues import TenantLookup
from dataplane.metadata.tasks.task_claims import ClaimedTask, ClaimRequest, TaskClaimer
from dataplane.metadata.tasks.task_enqueue import NewTask, enqueue

__all__ = ["ClaimedTask", "NewTask", "TaskCount", "TaskRows"]


KINDS_WITH_TASKS = statement(
    f"""
    SELECT kind FROM unnest(%(kinds)s::text[]) AS kind
    CROSS JOIN LATERAL (SELECT FROM {TASK} t WHERE t.kind = kind.kind AND NOT t.dead LIMIT 1) AS found
    """
)

_IS_LIVE = "dead IS NOT TRUE"
"""For lookups by ID. `NOT dead` matches the partial indexes, which a plan for an empty queue would read whole."""
_HELD = f"id = %(id)s::bigint AND attempts = %(attempts)s::bigint AND {_IS_LIVE}"

COMPLETE = statement(f"DELETE FROM {TASK} WHERE {_HELD} AND changed = %(changed)s::bigint")

# The task was enqueued again while it ran, so that run may have missed the new work.
RUN_AGAIN = statement(
    f"""
    UPDATE {TASK} SET holder = NULL, last_error = NULL, due = now(), forgiven = attempts
    WHERE {_HELD} AND changed <> %(changed)s::bigint
    """
)

# A task that was enqueued again while it ran is not marked dead, and keeps its current priority.
FAIL = statement(
    f"""
    UPDATE {TASK} SET holder = NULL, last_error = %(error)s::text,
        dead = %(retry_seconds)s::float8 IS NULL AND changed = %(changed)s::bigint,
        forgiven = CASE WHEN %(retry_seconds)s::float8 IS NULL THEN attempts ELSE forgiven END,
        due = now() + make_interval(secs => coalesce(%(retry_seconds)s::float8, 0)),
        priority = CASE
            WHEN changed = %(changed)s::bigint THEN coalesce(%(priority)s::smallint, priority) ELSE priority
        END
    WHERE {_HELD}
    """
)

RENEW = statement(
    f"""
    UPDATE {TASK} SET due = now() + make_interval(secs => %(lease_seconds)s::float8)
    WHERE id = ANY (%(ids)s::bigint[]) AND {_IS_LIVE} AND holder IS NOT NULL
        AND attempts = (%(attempts)s::bigint[])[array_position(%(ids)s::bigint[], id)]
    RETURNING id
    """
)

# A task that changed while it ran does not wait, because its reason to wait may have ended.
RELEASE = statement(
    f"""
    UPDATE {TASK} SET holder = NULL, forgiven = forgiven + 1,
        due = now() + make_interval(secs => CASE changed WHEN %(changed)s::bigint THEN %(seconds)s::float8 ELSE 0 END),
        last_error = coalesce(nullif(%(reason)s::text, ''), last_error),
        priority = coalesce(%(priority)s::smallint, priority)
    WHERE {_HELD}
    """
)

# This statement and the next skip locked rows, because waiting for one while holding others could deadlock.
COMPLETE_MANY = statement(
    f"""
    DELETE FROM {TASK} WHERE id = ANY (ARRAY(
        SELECT id FROM {TASK}
        WHERE id = ANY (%(ids)s::bigint[]) AND {_IS_LIVE}
            AND attempts = (%(attempts)s::bigint[])[array_position(%(ids)s::bigint[], id)]
            AND changed = (%(changed)s::bigint[])[array_position(%(ids)s::bigint[], id)]
        FOR UPDATE SKIP LOCKED
    ))
    RETURNING id
    """
)

RELEASE_MANY = statement(
    f"""
    UPDATE {TASK} t SET holder = NULL, forgiven = forgiven + 1,
        due = now() + CASE t.changed WHEN item.changed THEN item.milliseconds ELSE 0 END * interval '1 ms',
        last_error = coalesce(nullif(item.reason, ''), t.last_error), priority = coalesce(item.priority, t.priority)
    FROM unnest(
        %(ids)s::bigint[], %(attempts)s::bigint[], %(reasons)s::text[], %(milliseconds)s::bigint[],
        %(priorities)s::bigint[], %(changed)s::bigint[]
    ) AS item (id, attempts, reason, milliseconds, priority, changed)
    WHERE t.id = ANY (ARRAY(SELECT id FROM {TASK} WHERE id = ANY (%(ids)s::bigint[]) FOR UPDATE SKIP LOCKED))
        AND t.id = item.id AND t.attempts = item.attempts AND {_IS_LIVE}
    RETURNING t.id
    """
)

MAKE_DUE = statement(
    f"""
    UPDATE {TASK} SET due = clock_timestamp()
    WHERE id IN (
        SELECT id FROM {TASK}
        WHERE kind = %(kind)s::text AND key = ANY (%(keys)s::text[]) AND key IS NOT NULL AND NOT dead
            AND holder IS NULL AND due > now()
        FOR UPDATE SKIP LOCKED
    )
    """
)

COUNTS = statement(
    f"""
    SELECT kind,
        CASE
            WHEN dead THEN 'dead' WHEN due <= now() THEN 'pending' WHEN holder IS NULL THEN 'waiting' ELSE 'running'
        END,
        count(*), greatest(0, extract(epoch FROM now() - min(due)))::float8
    FROM {TASK}
    GROUP BY 1, 2
    """
)


@dataclass(frozen=True, slots=True)
class TaskCount:
    kind: str
    state: str
    """The state of the tasks: `pending` (due), `waiting` (not due yet), `running` or `dead`."""
    count: int
    oldest_seconds: float
    """The time for which the oldest of these tasks has been due."""


class TaskRows:
    """One process's access to the task queue. `holder` identifies the process in the tasks that it claims."""

    def __init__(self, pool: MetadataPool, holder: str, find_tenants: TenantLookup | None = None) -> None:
        self._pool = pool
        self._holder = holder
        self._find_tenants = find_tenants
        self._claimers: dict[str, TaskClaimer] = {}

    async def enqueue(self, items: Sequence[NewTask]) -> None:
        """Enqueue tasks atomically. Within an existing transaction, use `task_enqueue.enqueue` or its SQL instead."""
        if items:
            await self._pool.transaction(lambda connection: enqueue(connection, items), what="tasks")

    async def make_due(self, kind: str, keys: Sequence[str]) -> None:
        """Make these tasks due now if they are waiting for a retry. Enqueuing them again does not do that."""
        if keys:
            await self._pool.execute(MAKE_DUE, {"kind": kind, "keys": TextArray(list(keys))})

    async def claim(
        self,
        kind: str,
        limit: int,
        lease_seconds: float,
        settle_seconds: float = 0.0,
        total: int | None = None,
        *,
        running: Sequence[ClaimedTask] = (),
        one_bucket: bool = False,
    ) -> list[ClaimedTask]:
        """Claim due tasks. `dataplane.tasks.queue.TaskQueue` documents the arguments."""
        if kind not in self._claimers:
            self._claimers[kind] = TaskClaimer(self._pool, kind, self._holder, self._find_tenants)
        busy = [task.subqueue for task in running]
        request = ClaimRequest(limit, lease_seconds, settle_seconds, total, busy, one_bucket)
        return await self._claimers[kind].claim(request)

    async def kinds_with_tasks(self, kinds: Sequence[str]) -> set[str]:
        """Return the subset of `kinds` that have live tasks, whether due or not."""
        return {row[0] for row in await self._pool.fetch(KINDS_WITH_TASKS, {"kinds": TextArray(kinds)})}

    async def renew(self, tasks: Sequence[ClaimedTask], lease_seconds: float) -> set[int]:
        """Extend the tasks' leases by `lease_seconds` from now, and return the ids that this process still holds."""
        parameters = {
            "ids": Int8Array([task.id for task in tasks]),
            "attempts": Int8Array([task.attempts for task in tasks]),
            "lease_seconds": lease_seconds,
        }
        return {row[0] for row in await self._pool.fetch(RENEW, parameters)}

    async def complete(self, task: ClaimedTask) -> bool:
        """Delete a finished task, or make it due again if it was enqueued again while it ran.

        Return False if the task was lost, because another worker claimed it or an operator discarded it.
        """
        parameters = {"id": task.id, "attempts": task.attempts, "changed": task.changed}
        # Each statement sees the changes before it, so one of the two matches the row unless the task was lost.
        return await self._pool.execute(COMPLETE, parameters) > 0 or await self._pool.execute(RUN_AGAIN, parameters) > 0

    async def fail(
        self, task: ClaimedTask, error: str, retry_seconds: float | None, *, priority: int | None = None
    ) -> bool:
        """Record a failure and schedule a retry. Return False if the task was lost.

        If `retry_seconds` is None, the task is marked dead. If `priority` is None, the priority is unchanged.
        """
        parameters = {
            "id": task.id,
            "attempts": task.attempts,
            "changed": task.changed,
            # An exception message may contain NUL, which a text column cannot store.
            "error": error.replace("\0", "\\0"),
            "retry_seconds": retry_seconds,
            "priority": priority,
        }
        return await self._pool.execute(FAIL, parameters) > 0

    async def release(
        self, task: ClaimedTask, reason: str | None = None, seconds: float = 0.0, *, priority: int | None = None
    ) -> bool:
        """Make the task due in `seconds`, as if it had not been claimed. Return False if it was lost."""
        escaped = reason and reason.replace("\0", "\\0")
        parameters = {"id": task.id, "attempts": task.attempts, "reason": escaped, "seconds": seconds}
        return await self._pool.execute(RELEASE, parameters | {"priority": priority, "changed": task.changed}) > 0

    async def complete_many(self, tasks: Sequence[ClaimedTask]) -> set[int]:
        """Delete finished tasks and return their ids. Those that are locked, lost or enqueued again are skipped."""
        parameters = {
            "ids": Int8Array([task.id for task in tasks]),
            "attempts": Int8Array([task.attempts for task in tasks]),
            "changed": Int8Array([task.changed for task in tasks]),
        }
        return {row[0] for row in await self._pool.fetch(COMPLETE_MANY, parameters)} if tasks else set()

    async def release_many(self, delays: Sequence[tuple[ClaimedTask, str, float, int | None]]) -> set[int]:
        """Apply the arguments of `release` to each task, and return their ids. Locked and lost ones are skipped."""
        if not delays:
            return set()
        tasks, reasons, seconds, priorities = zip(*delays, strict=True)
        parameters = {
            "ids": Int8Array([task.id for task in tasks]),
            "attempts": Int8Array([task.attempts for task in tasks]),
            "reasons": TextArray([reason.replace("\0", "\\0") for reason in reasons]),
            "milliseconds": Int8Array([math.ceil(1000 * each) for each in seconds]),
            "priorities": Int8Array(priorities),
            "changed": Int8Array([task.changed for task in tasks]),
        }
        return {row[0] for row in await self._pool.fetch(RELEASE_MANY, parameters)}

    async def counts(self) -> list[TaskCount]:
        return [TaskCount(*row) for row in await self._pool.read(COUNTS, {})]
