"""Adds tasks to the regional queue, either on their own or inside the transaction that causes them.

Only one live task can exist per kind and key. Enqueuing it again merges the payloads: nested objects are merged, and
otherwise the newer value wins. It also retains the more urgent priority and counts a change, so that a run already in
progress is followed by another.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from dataplane.metadata.database.arrays import Int8Array, PgArray, TextArray
from dataplane.metadata.database.executor import StatementExecutor
from dataplane.metadata.database.tables import TASK, columns, statement
from dataplane.metadata.models import TaskRow

if TYPE_CHECKING:  # The control plane inserts tasks without a pool.
    pass

ROWS_PER_BATCH = 1000


@dataclass(frozen=True, slots=True)
class NewTask:
    kind: str
    payload: Mapping[str, Any]
    """The task's arguments. A field `bucket`, `bucket_id` or `webhook` makes it take turns (see `subqueues.py`)."""
    key: str | None = None
    """The deduplication key. While a task of this kind and key is unfinished, a new one is merged into it."""
    priority: int = 0
    """The priority within its bucket, lowest first. Use few distinct values, because claims probe each one."""
    delay_seconds: float = 0.0


_MERGED_PAYLOAD = """(
    SELECT coalesce(jsonb_object_agg(name, CASE
        WHEN jsonb_typeof(older.value) = 'object' AND jsonb_typeof(newer.value) = 'object'
            THEN older.value || newer.value
        ELSE coalesce(newer.value, older.value)
    END), '{}')
    FROM jsonb_each(t.payload) older (name, value) FULL JOIN jsonb_each(excluded.payload) newer (name, value)
    USING (name)
)"""


def insert_tasks(source: str) -> str:
    """Return an INSERT, usable in a CTE, of the tasks that `source` selects as (kind, payload, key, priority, due).

    `source` must not yield two tasks with the same kind and key. A `due` of NULL means now. On a merge, a running task
    retains its lease and a failed task its backoff, since enqueuing it again does not fix the failure.
    """
    return f"""
        INSERT INTO {TASK} AS t ({columns(TaskRow, "kind", "payload", "key", "priority", "due")})
        SELECT kind, payload, key, priority, coalesce(due, clock_timestamp())
        FROM ({source}) AS s (kind, payload, key, priority, due)
        ON CONFLICT (kind, key) WHERE NOT dead AND key IS NOT NULL DO UPDATE SET
            payload = {_MERGED_PAYLOAD},
            priority = least(t.priority, excluded.priority),
            changed = t.changed + 1,
            due = CASE
                WHEN t.holder IS NOT NULL OR t.last_error IS NOT NULL THEN t.due ELSE least(t.due, excluded.due)
            END
        """


ENQUEUE = statement(
    insert_tasks(
        """
        SELECT kind, payload::jsonb, key, priority::smallint,
            clock_timestamp() + make_interval(secs => delay_milliseconds / 1000.0)
        FROM unnest(%(kinds)s::text[], %(payloads)s::text[], %(keys)s::text[], %(priorities)s::bigint[],
            %(delays_milliseconds)s::bigint[]) AS item (kind, payload, key, priority, delay_milliseconds)
        """
    )
)


async def enqueue(connection: StatementExecutor, items: Iterable[NewTask]) -> None:
    """Enqueue tasks, merging those of the same kind and key. This works inside or outside a transaction."""
    merged = merge(items)
    for start in range(0, len(merged), ROWS_PER_BATCH):
        await connection.execute(ENQUEUE, enqueue_parameters(merged[start : start + ROWS_PER_BATCH]))


def enqueue_parameters(items: Sequence[NewTask]) -> dict[str, PgArray]:
    return {
        "kinds": TextArray([item.kind for item in items]),
        "payloads": TextArray([json.dumps(dict(item.payload), ensure_ascii=False) for item in items]),
        "keys": TextArray([item.key for item in items]),
        "priorities": Int8Array([item.priority for item in items]),
        "delays_milliseconds": Int8Array([round(item.delay_seconds * 1000) for item in items]),
    }


def merge(items: Iterable[NewTask]) -> list[NewTask]:
    """Merge tasks of the same kind and key, and sort them so that concurrent enqueues cannot deadlock."""
    keyless: list[NewTask] = []
    merged: dict[tuple[str, str], NewTask] = {}
    for item in items:
        if item.key is None:
            keyless.append(item)
            continue
        earlier = merged.get((item.kind, item.key))
        merged[item.kind, item.key] = item if earlier is None else _merge_pair(earlier, item)
    return keyless + [merged[identity] for identity in sorted(merged)]


def _merge_pair(earlier: NewTask, later: NewTask) -> NewTask:
    payload = dict(earlier.payload)
    for name, value in later.payload.items():
        older = payload.get(name)
        payload[name] = {**older, **value} if isinstance(older, dict) and isinstance(value, dict) else value
    return replace(
        earlier,
        payload=payload,
        priority=min(earlier.priority, later.priority),
        delay_seconds=min(earlier.delay_seconds, later.delay_seconds),
    )
