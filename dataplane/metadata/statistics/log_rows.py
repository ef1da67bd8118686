"""Stores the nodes' recent log lines in the database for operators, and prunes them."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, Final, NamedTuple

from dataplane.contracts.log_lines import DENIAL_LOGGER
from dataplane.metadata.database.arrays import Int8Array, TextArray, TimeArray
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import statement
from dataplane.metadata.models.trace import LogLineRow

RETAINED_LINES: Final = 10_000
"""The maximum number of log lines retained per node."""
RETENTION_DAYS: Final = 7
_TABLE: Final = LogLineRow._meta.db_table

ADD = statement(
    f"""
    INSERT INTO {_TABLE} (at, node, process, level, message, fields)
    SELECT at, CASE fields::jsonb ->> 'logger' WHEN '{DENIAL_LOGGER}' THEN '{DENIAL_LOGGER}' ELSE %(node)s::text END,
        process, level::smallint, message, fields::jsonb
    FROM unnest(
        %(at)s::timestamptz[], %(process)s::text[], %(level)s::bigint[], %(message)s::text[], %(fields)s::text[]
    ) AS given (at, process, level, message, fields)
    """
)

PRUNE = statement(
    f"""
    DELETE FROM {_TABLE} WHERE at < now() - interval '{RETENTION_DAYS} days' OR (node = %(node)s::text AND id <= (
        SELECT id FROM {_TABLE} WHERE node = %(node)s::text ORDER BY id DESC OFFSET {RETAINED_LINES} LIMIT 1
    ))
    """
)


class LogLine(NamedTuple):
    """A log line to store. Its strings must not contain NUL, which PostgreSQL rejects."""

    at: datetime
    process: str
    level: int
    message: str
    fields: Mapping[str, Any]


class LogRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def add(self, node: str, lines: Sequence[LogLine]) -> None:
        await self._pool.execute(
            ADD,
            {
                "node": node,
                "at": TimeArray([line.at for line in lines]),
                "process": TextArray([line.process for line in lines]),
                "level": Int8Array([line.level for line in lines]),
                "message": TextArray([line.message for line in lines]),
                "fields": TextArray([json.dumps(line.fields) for line in lines]),
            },
        )

    async def clean(self, node: str) -> None:
        """Delete the expired lines of all nodes, and this node's lines and the denials beyond `RETAINED_LINES`."""
        for source in (node, DENIAL_LOGGER):
            await self._pool.execute(PRUNE, {"node": source})
