"""Stores the nodes' recent log lines in the database for operators, and prunes them."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, Final, NamedTuple

from dataplane.contracts.log_lines import FAILURE_LOGGER
from dataplane.metadata.database.arrays import Int8Array, TextArray, TimeArray
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import statement
from dataplane.metadata.models.trace import LogLineRow

RETAINED_LINES: Final = 10_000
"""The maximum number of log lines retained per node, and per kind of failed request."""
RETENTION_DAYS: Final = 7
_TABLE: Final = LogLineRow._meta.db_table

ADD = statement(
    f"""
    INSERT INTO {_TABLE} (at, node, process, level, message, fields)
    SELECT at, source, process, level::smallint, message, fields::jsonb
    FROM unnest(
        %(at)s::timestamptz[], %(source)s::text[], %(process)s::text[], %(level)s::bigint[], %(message)s::text[],
        %(fields)s::text[]
    ) AS given (at, source, process, level, message, fields)
    """
)

PRUNE = statement(
    f"""
    DELETE FROM {_TABLE} WHERE id = ANY(ARRAY(
        SELECT id FROM {_TABLE} WHERE at < now() - interval '{RETENTION_DAYS} days' OR id = ANY(ARRAY(
            SELECT id FROM {_TABLE} WHERE node = %(node)s::text
            ORDER BY row_number() OVER (
                PARTITION BY CASE WHEN %(by_tenant)s::boolean THEN fields->>'tenant_id' END ORDER BY id DESC
            ), id DESC
            OFFSET {RETAINED_LINES}
        ))
        FOR UPDATE SKIP LOCKED
    ))
    """
)
"""Failed requests are taken from the tenants that have the most. Several nodes can prune them at the same time."""


class LogLine(NamedTuple):
    """A log line to store. Its strings must not contain NUL, which PostgreSQL rejects."""

    at: datetime
    process: str
    level: int
    message: str
    fields: Mapping[str, Any]

    def source(self, node: str) -> str:
        """Return the name under which a line of this node is stored and counted."""
        return str(self.fields["kind"]) if self.fields.get("logger") == FAILURE_LOGGER else node

    def stored_fields(self, node: str) -> Mapping[str, Any]:
        return self.fields if self.source(node) == node else {**self.fields, "node": node}


class LogRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def add(self, node: str, lines: Sequence[LogLine]) -> None:
        await self._pool.execute(
            ADD,
            {
                "at": TimeArray([line.at for line in lines]),
                "source": TextArray([line.source(node) for line in lines]),
                "process": TextArray([line.process for line in lines]),
                "level": Int8Array([line.level for line in lines]),
                "message": TextArray([line.message for line in lines]),
                "fields": TextArray([json.dumps(line.stored_fields(node)) for line in lines]),
            },
        )

    async def clean(self, node: str, added: Sequence[LogLine]) -> None:
        """Delete all expired lines, and those beyond `RETAINED_LINES` where this node has added some."""
        for source in sorted({line.source(node) for line in added}):
            await self._pool.execute(PRUNE, {"node": source, "by_tenant": source != node})
