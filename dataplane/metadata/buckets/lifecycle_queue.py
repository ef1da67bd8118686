"""Finds the buckets that need a lifecycle task, and tracks those tasks and their results."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from dataplane.lifecycle.rules import Candidates
from dataplane.metadata.database.arrays import BoolArray, Int8Array, TextArray, TimeArray
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import LEASE, OBJECT_VERSION, TASK, UPLOAD, statement
from dataplane.metadata.listings.keyspace import BEYOND_ANY_KEY, prefix_end
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tasks.task_enqueue import NewTask, enqueue

COUNTS_LEASE = "lifecycle-counts"
"""The name of a lease that is never acquired. Its cursor has what the tasks have done since the last pass ended."""
PROBED_ROWS = 1000
"""A prefix with more rows gets a task without being read to its end, so that it cannot delay the pass."""
PROBES_PER_STATEMENT = 50


def _probe(rows: str, is_candidate: str) -> str:
    return f"""(
        SELECT true FROM (
            SELECT {is_candidate} AS is_candidate, row_number() OVER (ORDER BY key ROWS CURRENT ROW) AS place
            FROM {rows} AND bucket_id = p.bucket AND key >= p.start AND key < p.stop
        ) found
        WHERE is_candidate OR place > %(max_rows)s::bigint LIMIT 1
    )"""


_CURRENT = _probe(f"{OBJECT_VERSION} WHERE is_current", "created <= p.current_until OR (delete_marker AND p.markers)")
_NONCURRENT = _probe(f"{OBJECT_VERSION} WHERE NOT is_current", "created <= p.noncurrent_until")
_UPLOADS = _probe(f"{UPLOAD} WHERE completed IS NULL", "created <= p.uploads_until")
PROBE_PREFIXES = statement(
    f"""
    SELECT bucket FROM unnest(
        %(bucket_ids)s::bigint[], %(starts)s::text[], %(stops)s::text[], %(current)s::timestamptz[],
        %(markers)s::bool[], %(noncurrent)s::timestamptz[], %(uploads)s::timestamptz[]
    ) AS p (bucket, start, stop, current_until, markers, noncurrent_until, uploads_until)
    WHERE CASE WHEN current_until IS NOT NULL OR markers THEN {_CURRENT} END
        OR CASE WHEN noncurrent_until IS NOT NULL THEN {_NONCURRENT} END
        OR CASE WHEN uploads_until IS NOT NULL THEN {_UPLOADS} END
    """
)

_TASKS = f"{TASK} WHERE kind = '{TaskKind.APPLY_LIFECYCLE}' AND NOT dead"
ACTIVE_TASK = statement(f"SELECT true FROM {_TASKS} AND (holder IS NOT NULL OR due <= now()) LIMIT 1")
UNFINISHED_TASKS = statement(f"SELECT key FROM {_TASKS} AND key = ANY (%(keys)s::text[]) AND key IS NOT NULL")

ADD_COUNTS = statement(
    f"""
    INSERT INTO {LEASE} AS l (name, holder, token, expires, cursor)
    VALUES ('{COUNTS_LEASE}', '', 0, now(), %(counts)s::text::jsonb)
    ON CONFLICT (name) DO UPDATE SET cursor = l.cursor || (
        SELECT jsonb_object_agg(key, value::bigint + coalesce((l.cursor -> key)::bigint, 0))
        FROM jsonb_each(excluded.cursor)
    )
    """
)
TAKE_COUNTS = statement(f"DELETE FROM {LEASE} WHERE name = '{COUNTS_LEASE}' RETURNING cursor")


@dataclass(frozen=True, slots=True)
class PrefixProbe:
    """The versions and uploads to look for under one prefix of a bucket."""

    bucket_id: int
    prefix: str
    versions: Candidates
    uploads_until: datetime | None = None


class LifecycleQueue:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def buckets_to_scan(self, probes: Sequence[PrefixProbe]) -> set[int]:
        """Return the IDs of the buckets that have a candidate, or too many rows to tell."""
        found: set[int] = set()
        for start in range(0, len(probes), PROBES_PER_STATEMENT):
            batch = [each for each in probes[start : start + PROBES_PER_STATEMENT] if each.bucket_id not in found]
            parameters = {
                "bucket_ids": Int8Array([each.bucket_id for each in batch]),
                "starts": TextArray([each.prefix for each in batch]),
                "stops": TextArray([prefix_end(each.prefix) or BEYOND_ANY_KEY for each in batch]),
                "current": TimeArray([each.versions.created_until for each in batch]),
                "markers": BoolArray([each.versions.current_markers for each in batch]),
                "noncurrent": TimeArray([each.versions.noncurrent_until for each in batch]),
                "uploads": TimeArray([each.uploads_until for each in batch]),
                "max_rows": PROBED_ROWS,
            }
            found.update(bucket_id for (bucket_id,) in await self._pool.read(PROBE_PREFIXES, parameters))
        return found

    async def enqueue(self, tasks: Sequence[NewTask]) -> None:
        if tasks:
            await self._pool.transaction(lambda connection: enqueue(connection, tasks), what="lifecycle tasks")

    async def has_active_tasks(self) -> bool:
        """Return whether a task is due or running. Those that wait for a retry do not count."""
        return bool(await self._pool.read(ACTIVE_TASK, {}))

    async def unfinished(self, keys: Sequence[str]) -> list[str]:
        return [key for (key,) in await self._pool.read(UNFINISHED_TASKS, {"keys": TextArray(keys)})] if keys else []

    async def add_counts(self, counts: Mapping[str, int]) -> None:
        if counts:
            await self._pool.execute(ADD_COUNTS, {"counts": json.dumps(counts)})

    async def take_counts(self) -> dict[str, int]:
        """Return the counts and reset them."""
        rows = await self._pool.fetch(TAKE_COUNTS, {})
        return dict(rows[0][0]) if rows else {}
