"""Lists the background tasks and leases in this node's region, and requeues or discards tasks.

Every change is recorded in the audit trail.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime
from enum import StrEnum

from django.db import transaction
from django.db.models import Q, QuerySet

from control.services import audit
from control.services.origin import Origin
from dataplane.errors import InvalidArgument, NoSuchResource, OperationAborted
from dataplane.metadata.models import LeaseRow, TaskRow
from dataplane.metadata.models.fields import ClockTimestamp
from dataplane.metadata.tasks.task_admin import RegionalTasks

MOST_AT_ONCE = 10_000
"""The maximum number of tasks that one bulk operation processes."""

ROWS_AT_ONCE = 500


class State(StrEnum):
    PENDING = "pending"
    """The task is due and has not been claimed."""
    RUNNING = "running"
    WAITING = "waiting"
    """The task failed or was postponed, and is not due yet."""
    DEAD = "dead"
    """The task failed permanently and needs an operator."""


def tasks_in(state: str | None = None, *, kind: str | None = None) -> QuerySet[TaskRow]:
    """Return the tasks, optionally filtered by state and kind. Raises `InvalidArgument` for an unknown state."""
    found = TaskRow.objects.order_by("pk")
    if kind is not None:
        found = found.filter(kind=kind)
    return found if state is None else found.filter(condition(state))


def state_of(task: TaskRow, now: datetime | None = None) -> State:
    """Return a task's state according to this node's clock, which is accurate enough for display."""
    if task.dead:
        return State.DEAD
    is_due = task.due <= (now or datetime.now(UTC))
    if is_due:
        return State.PENDING
    return State.RUNNING if task.holder is not None else State.WAITING


def is_held(lease: LeaseRow, now: datetime | None = None) -> bool:
    return lease.expires > (now or datetime.now(UTC))


def task_numbered(task_id: int) -> TaskRow:
    """Return the task with the given ID. Raises `NoSuchResource`."""
    task = TaskRow.objects.filter(pk=task_id).first()
    if task is None:
        raise NoSuchResource("task", str(task_id))
    return task


def leases() -> QuerySet[LeaseRow]:
    return LeaseRow.objects.order_by("pk")


def requeue(task_id: int, *, origin: Origin) -> TaskRow:
    """Revive a dead task with its attempts reset, or make a waiting task due now.

    If the same work was enqueued again after the task died, the newer task takes it over and is returned. Raises
    `NoSuchResource`, or `OperationAborted` if the task is running.
    """
    task = task_numbered(task_id)
    with transaction.atomic():
        audit.record(origin, "task.requeue", _target(task), before=_snapshot(task))
        living_id = RegionalTasks().requeue(task_id)
        if living_id is None:
            task_numbered(task_id)
            raise OperationAborted(f"task {task_id}: it is running")
    return task_numbered(living_id)


def discard(task_id: int, *, origin: Origin, even_alive: bool = False) -> None:
    """Delete a task without doing its work. If a worker is running it, the worker's result is rejected.

    Raises `NoSuchResource`, or `InvalidArgument` if the task is not dead and `even_alive` is false.
    """
    task = task_numbered(task_id)
    with transaction.atomic():
        audit.record(origin, "task.discard", _target(task), before=_snapshot(task))
        if not RegionalTasks().discard(task_id, even_alive=even_alive):
            state = state_of(task_numbered(task_id))
            raise InvalidArgument("id", task_id, f"the task is {state}, not dead; use force to discard it anyway.")


def requeue_dead(kind: str, *, origin: Origin, even_waiting: bool = False) -> int:
    """Requeue up to `MOST_AT_ONCE` dead tasks of a kind, and return their number.

    With `even_waiting`, failed tasks awaiting a retry are included. Raises `NoSuchResource` if the kind has no tasks.
    """
    which = Q(dead=True)
    if even_waiting:
        which |= condition(State.WAITING) & Q(last_error__isnull=False)
    return _each(which, kind, "task.requeue_kind", origin, lambda row: RegionalTasks().requeue(row) is not None)


def discard_dead(kind: str, *, origin: Origin) -> int:
    """Discard up to `MOST_AT_ONCE` dead tasks of a kind, and return their number.

    Raises `NoSuchResource` if the kind has no tasks.
    """
    return _each(Q(dead=True), kind, "task.discard_kind", origin, RegionalTasks().discard)


def _each(which: Q, kind: str, action: str, origin: Origin, change: Callable[[int], bool]) -> int:
    if not TaskRow.objects.filter(kind=kind).exists():
        raise NoSuchResource("task of the kind", kind)
    found = TaskRow.objects.filter(which, kind=kind)
    # Paging by increasing ID visits each task once, even if it dies again meanwhile.
    changed, met, after = 0, 0, 0
    with transaction.atomic():
        while met < MOST_AT_ONCE:
            page = list(found.filter(pk__gt=after).order_by("pk").values_list("pk", flat=True)[:ROWS_AT_ONCE])
            if not page:
                break
            met, after = met + len(page), page[-1]
            changed += sum(change(task_id) for task_id in page)
        audit.record(origin, action, kind, after={"tasks": changed})
    return changed


def condition(state: str) -> Q:
    """Return a query filter for tasks in the given state. Raises `InvalidArgument` for an unknown state."""
    now = ClockTimestamp()
    match state:
        case State.DEAD:
            return Q(dead=True)
        case State.PENDING:
            return Q(dead=False, due__lte=now)
        case State.RUNNING:
            return Q(dead=False, due__gt=now, holder__isnull=False)
        case State.WAITING:
            return Q(dead=False, due__gt=now, holder__isnull=True)
    raise InvalidArgument("state", state, f"there are {', '.join(State)}.")


def _target(task: TaskRow) -> str:
    return f"{task.kind}/{task.pk}"


def _snapshot(task: TaskRow) -> dict[str, object]:
    return audit.snapshot(task, "kind", "key", "payload", "attempts", "dead", "last_error")
