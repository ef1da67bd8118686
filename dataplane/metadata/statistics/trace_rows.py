"""Reads the watchers of live request traces and stores the traced requests for them."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any, Final, Protocol

from dataplane.metadata.database.arrays import Int8Array, TextArray
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import TRACE_WATCHER, TRACED, statement

WATCHERS = statement(f"SELECT id, wanted::text FROM {TRACE_WATCHER} WHERE until > now() ORDER BY id LIMIT 20")

ADD = statement(
    f"""
    INSERT INTO {TRACED} (watcher_id, node, left_out, lines)
    SELECT watcher_id, %(node)s::text, left_out, lines::jsonb
    FROM unnest(%(watcher_id)s::bigint[], %(left_out)s::bigint[], %(lines)s::text[])
        AS given (watcher_id, left_out, lines)
    """
)

RETENTION_SECONDS: Final = 30
"""The retention time of traced requests. Watchers read them sooner than that."""

PRUNE = statement(f"DELETE FROM {TRACED} WHERE created < now() - interval '{RETENTION_SECONDS} seconds'")

PRUNE_WATCHERS = statement(f"DELETE FROM {TRACE_WATCHER} WHERE until <= now()")


class PendingTraces(Protocol):
    @property
    def lines(self) -> Sequence[Mapping[str, Any]]: ...

    @property
    def left_out(self) -> int:
        """The number of requests that matched the watcher's filter but were dropped from the trace."""
        ...


class TraceRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def watchers(self) -> dict[int, dict[str, Any]]:
        """Return the filter of each active watcher, by watcher id."""
        return {row[0]: json.loads(row[1]) for row in await self._pool.read(WATCHERS, {})}

    async def add(self, node: str, waiting: Mapping[int, PendingTraces]) -> None:
        """Store a node's traced requests, which are keyed by watcher id."""
        await self._pool.execute(
            ADD,
            {
                "node": node,
                "watcher_id": Int8Array(list(waiting)),
                "left_out": Int8Array([each.left_out for each in waiting.values()]),
                "lines": TextArray([json.dumps(each.lines).replace("\\u0000", "\\ufffd") for each in waiting.values()]),
            },
        )

    async def clean(self) -> None:
        """Delete expired traces and expired watchers."""
        await self._pool.execute(PRUNE, {})
        await self._pool.execute(PRUNE_WATCHERS, {})
