"""Synchronous operator actions on the task queue for the control plane, such as retrying or discarding a task.

These are safe while workers run. A running task is affected only by a forced discard, after which its worker's updates
are rejected.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
from typing import Any

from django.db import IntegrityError, OperationalError, connections, transaction
from django.db.models import BooleanField, F, Q, QuerySet
from django.db.models.expressions import RawSQL
from django.db.models.functions import Now

from dataplane.errors import MetadataUnavailable
from dataplane.metadata.database.tables import TASK, Statement, statement
from dataplane.metadata.models import TaskRow
from dataplane.metadata.tasks.subqueues import LIVE_OR_DEAD, SUBQUEUE, Subject
from dataplane.metadata.tasks.task_enqueue import insert_tasks

# A task that is already due keeps its due time. Any other becomes due now.
REVIVE = statement(
    f"""
    UPDATE {TASK} t SET dead = false, holder = NULL, last_error = NULL, forgiven = attempts, due = least(due, now())
    WHERE id = %(id)s::bigint AND (dead OR holder IS NULL OR due <= now())
        AND NOT (dead AND key IS NOT NULL AND EXISTS (
            SELECT FROM {TASK} o WHERE o.kind = t.kind AND o.key = t.key AND o.key IS NOT NULL AND NOT o.dead
        ))
    RETURNING id
    """
)

# The dead task's work has been enqueued again, so its payload is merged into the live task.
MERGE = statement(
    f"""
    WITH gone AS (
        DELETE FROM {TASK} WHERE id = %(id)s::bigint AND dead RETURNING kind, payload, key, priority
    )
    {insert_tasks("SELECT kind, payload, key, priority, NULL::timestamptz FROM gone")}
    RETURNING t.id
    """
)

DISCARD_DEAD = statement(f"DELETE FROM {TASK} WHERE id = %(id)s::bigint AND dead RETURNING id")

DISCARD_ANY = statement(f"DELETE FROM {TASK} WHERE id = %(id)s::bigint RETURNING id")


ADD = statement(
    insert_tasks("SELECT %(kind)s::text, %(payload)s::text::jsonb, %(key)s::text, 0::smallint, NULL::timestamptz")
    + "RETURNING t.id"
)


class RegionalTasks:
    """Administers the regional task queue. Each call is a separate transaction on the Django database `alias`."""

    def __init__(self, alias: str = "regional") -> None:
        self._alias = alias

    def requeue(self, task_id: int) -> int | None:
        """Make a task due now and return its id, or None if it does not exist or is running.

        If a dead task's work has been enqueued again, the two are merged and the newer task's id is returned.
        """
        try:
            revived = self._change(REVIVE, {"id": task_id})
        except IntegrityError:
            revived = None  # It was enqueued again concurrently.
        return revived if revived is not None else self._change(MERGE, {"id": task_id})

    def add(self, kind: str, payload: Mapping[str, Any], key: str) -> None:
        """Enqueue a task, merging it with a live one of the same kind and key as `task_enqueue.enqueue` does."""
        self._change(ADD, {"kind": kind, "payload": json.dumps(payload), "key": key})

    def discard(self, task_id: int, *, even_alive: bool = False) -> bool:
        """Delete a task. Return False if it does not exist, or if it is live and `even_alive` is not set."""
        return self._change(DISCARD_ANY if even_alive else DISCARD_DEAD, {"id": task_id}) is not None

    def _change(self, query: Statement, parameters: Mapping[str, Any]) -> int | None:
        try:
            with transaction.atomic(using=self._alias), connections[self._alias].cursor() as cursor:
                cursor.execute("SET LOCAL enable_seqscan = off")
                cursor.execute(query.decode(), parameters)
                row: Any = cursor.fetchone()
        except OperationalError as error:
            raise MetadataUnavailable(str(error)) from error
        return None if row is None else int(row[0])


def bucket_tasks(kind: str, bucket_id: int) -> QuerySet[TaskRow]:
    """Return a bucket's live and dead tasks of one kind, without reading those of other buckets."""
    names = Subject("bucket", bucket_id).subqueues
    of_bucket = RawSQL(f"{LIVE_OR_DEAD} AND {SUBQUEUE} IN (%s, %s)", names, BooleanField())  # noqa: S611 - constants
    return TaskRow.objects.filter(of_bucket, kind=kind)


def wake_tasks(waiting: Q, *, running_kinds: Collection[str]) -> None:
    """Make the `waiting` tasks due. Call this after committing the change that ends their wait.

    Running tasks may be about to postpone themselves because of the previous state, so those of the `running_kinds` run
    once more. They are marked first, so that a task which postpones itself meanwhile is not missed.
    """
    live = TaskRow.objects.filter(dead=False)
    for task_id in live.filter(kind__in=running_kinds, holder__isnull=False).values_list("pk", flat=True):
        live.filter(pk=task_id).update(changed=F("changed") + 1)  # Locking several could deadlock with their workers.
    live.filter(waiting, holder=None, due__gt=Now()).update(due=Now())
