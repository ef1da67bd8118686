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
from control.services.origin import AuditOrigin
from dataplane.errors import Conflict, InvalidArgument, NoSuchResource, OperationAborted
from dataplane.metadata.models import LeaseRow, TaskRow
from dataplane.metadata.models.fields import ClockTimestamp
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tasks.task_admin import RegionalTasks

MAX_AT_ONCE = 10_000
"""The maximum number of tasks that one bulk operation processes."""

BATCH_SIZE = 500

_LOST_EVENTS = "Its events are never delivered."
_COSTS_OF_CANCELLING: dict[str, str] = {
    TaskKind.NOTIFY_WEBHOOK: _LOST_EVENTS,
    TaskKind.PUBLISH_EVENTS: _LOST_EVENTS,
    TaskKind.REPLICATE_OBJECT: "The object is not replicated until it changes or the bucket's rules are saved again.",
    TaskKind.REPLICATE_BUCKET: "The remaining objects are not replicated until the bucket's rules are saved again.",
    TaskKind.REPAIR_BLOB: "The data keeps its reduced redundancy until a scrub or a read finds the damage again.",
    TaskKind.DELETE_OBJECT: "The deleted data may keep its space on the drives.",
    TaskKind.DELETE_TIER_COPY: "The deleted data may stay in the tier.",
}


class TaskDisplayState(StrEnum):
    PENDING = "pending"
    """The task is due and has not been claimed."""
    RUNNING = "running"
    WAITING = "waiting"
    """The task failed or was postponed, and is not due yet."""
    DEAD = "dead"
    """The task failed permanently and needs an operator."""


def list_tasks(state: str | None = None, *, kind: str | None = None) -> QuerySet[TaskRow]:
    """Return the tasks, optionally filtered by state and kind. Raises `InvalidArgument` for an unknown state."""
    found = TaskRow.objects.order_by("pk")
    if kind is not None:
        found = found.filter(kind=kind)
    return found if state is None else found.filter(state_filter(state))


def state_of(task: TaskRow, now: datetime | None = None) -> TaskDisplayState:
    """Return a task's state according to this node's clock, which is accurate enough for display."""
    if task.dead:
        return TaskDisplayState.DEAD
    is_due = task.due <= (now or datetime.now(UTC))
    if is_due:
        return TaskDisplayState.PENDING
    return TaskDisplayState.RUNNING if task.holder is not None else TaskDisplayState.WAITING


def is_held(lease: LeaseRow, now: datetime | None = None) -> bool:
    return lease.expires > (now or datetime.now(UTC))


def get_task(task_id: int) -> TaskRow:
    """Return the task with the given ID. Raises `NoSuchResource`."""
    task = TaskRow.objects.filter(pk=task_id).first()
    if task is None:
        raise NoSuchResource("task", str(task_id))
    return task


def leases() -> QuerySet[LeaseRow]:
    return LeaseRow.objects.order_by("pk")


def requeue(task_id: int, *, origin: AuditOrigin) -> TaskRow:
    """Revive a dead task with its attempts reset, or make a waiting task due now.

    If the same work was enqueued again after the task died, the newer task takes it over and is returned. Raises
    `NoSuchResource`, or `OperationAborted` if the task is running.
    """
    task = get_task(task_id)
    with transaction.atomic():
        audit.record(origin, "task.requeue", _target(task), before=_snapshot(task))
        live_id = RegionalTasks().requeue(task_id)
        if live_id is None:
            get_task(task_id)
            raise OperationAborted(f"task {task_id}: it is running")
    return get_task(live_id)


def discard(task_id: int, *, origin: AuditOrigin, even_alive: bool = False) -> None:
    """Delete a task without doing its work. If a worker is running it, the worker's result is rejected.

    Raises `NoSuchResource`, or `InvalidArgument` if the task is not dead and `even_alive` is false.
    """
    task = get_task(task_id)
    with transaction.atomic():
        audit.record(origin, "task.discard", _target(task), before=_snapshot(task))
        if not RegionalTasks().discard(task_id, even_alive=even_alive):
            state = state_of(get_task(task_id))
            raise InvalidArgument("id", task_id, f"the task is {state}, not dead; use force to discard it anyway.")


def cancel(task_id: int, *, origin: AuditOrigin) -> None:
    """Discard a task that is waiting, due or dead. Raises `NoSuchResource`, or `Conflict` if it is running."""
    if state_of(get_task(task_id)) is TaskDisplayState.RUNNING:
        raise Conflict(f"The task {task_id} is running. It can be cancelled if this attempt fails.")
    discard(task_id, origin=origin, even_alive=True)


def cost_of_cancelling(task: TaskRow) -> str:
    return _COSTS_OF_CANCELLING.get(task.kind, "Its work will not be done.")


def requeue_dead(kind: str, *, origin: AuditOrigin, include_waiting: bool = False) -> int:
    """Requeue up to `MAX_AT_ONCE` dead tasks of a kind, and return their number.

    With `include_waiting`, failed tasks awaiting a retry are included. Raises `NoSuchResource` if the kind has no
    tasks.
    """
    task_filter = Q(dead=True)
    if include_waiting:
        task_filter |= state_filter(TaskDisplayState.WAITING) & Q(last_error__isnull=False)
    return _apply_to_all(
        task_filter, kind, "task.requeue_kind", origin, lambda row: RegionalTasks().requeue(row) is not None
    )


def discard_dead(kind: str, *, origin: AuditOrigin) -> int:
    """Discard up to `MAX_AT_ONCE` dead tasks of a kind, and return their number.

    Raises `NoSuchResource` if the kind has no tasks.
    """
    return _apply_to_all(Q(dead=True), kind, "task.discard_kind", origin, RegionalTasks().discard)


def _apply_to_all(task_filter: Q, kind: str, action: str, origin: AuditOrigin, change: Callable[[int], bool]) -> int:
    if not TaskRow.objects.filter(kind=kind).exists():
        raise NoSuchResource("task of the kind", kind)
    found = TaskRow.objects.filter(task_filter, kind=kind)
    # Paging by increasing ID visits each task once, even if it dies again meanwhile.
    changed, visited, after = 0, 0, 0
    with transaction.atomic():
        while visited < MAX_AT_ONCE:
            page = list(found.filter(pk__gt=after).order_by("pk").values_list("pk", flat=True)[:BATCH_SIZE])
            if not page:
                break
            visited, after = visited + len(page), page[-1]
            changed += sum(change(task_id) for task_id in page)
        audit.record(origin, action, kind, after={"tasks": changed})
    return changed


def state_filter(state: str) -> Q:
    """Return a query filter for tasks in the given state. Raises `InvalidArgument` for an unknown state."""
    now = ClockTimestamp()
    match state:
        case TaskDisplayState.DEAD:
            return Q(dead=True)
        case TaskDisplayState.PENDING:
            return Q(dead=False, due__lte=now)
        case TaskDisplayState.RUNNING:
            return Q(dead=False, due__gt=now, holder__isnull=False)
        case TaskDisplayState.WAITING:
            return Q(dead=False, due__gt=now, holder__isnull=True)
    raise InvalidArgument("state", state, f"there are {', '.join(TaskDisplayState)}.")


def _target(task: TaskRow) -> str:
    return f"{task.kind}/{task.pk}"


def _snapshot(task: TaskRow) -> dict[str, object]:
    return audit.snapshot(task, "kind", "key", "attempts", "dead", "last_error") | {"payload": task.redacted_payload}
