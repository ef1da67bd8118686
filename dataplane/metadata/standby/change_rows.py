"""The queue of the items that the other region may lack. Triggers fill it (functions.sql), and scans do."""

from __future__ import annotations

import json
from collections.abc import Sequence
from datetime import datetime
from typing import Final, NamedTuple

from dataplane.contracts.standby import FIRST_ITEM, ItemKind, ItemName, Role
from dataplane.metadata.database.arrays import TextArray
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import STANDBY_CHANGE, STANDBY_PAIR, statement
from dataplane.metadata.standby.items import name_parameters, next_names
from dataplane.metadata.standby.pair_rows import NOW_MICROSECONDS

PAGE_SIZE: Final = 500
"""The most items in a round, and in a page of a scan."""

_BUCKET: Final = "bucket_id = %(bucket_id)s::bigint"
_IS_DUE: Final = "(retry_at > clock_timestamp()) IS NOT TRUE"
_SCAN: Final = f"{_BUCKET} AND kind = '{ItemKind.SCAN}' AND key = '' AND name = ''"
_NAMES: Final = "unnest(%(kinds)s::text[], %(keys)s::text[], %(names)s::text[])"

HAS_PARTNER = statement(
    f"""
    SELECT FROM {STANDBY_PAIR} WHERE bucket_id > 0 AND partner = ANY (%(partner)s::text[]) AND pairing IS NOT NULL
    LIMIT 1
    """
)
BACKLOGS = statement(
    f"""
    WITH RECURSIVE oldest (bucket_id, created) AS (
        (SELECT bucket_id, created FROM {STANDBY_CHANGE} ORDER BY bucket_id, created LIMIT 1)
        UNION ALL
        SELECT next.* FROM oldest, LATERAL (
            SELECT bucket_id, created FROM {STANDBY_CHANGE} WHERE bucket_id > oldest.bucket_id
            ORDER BY bucket_id, created LIMIT 1
        ) next
    )
    SELECT o.bucket_id, greatest(extract(epoch FROM clock_timestamp() - o.created), 0)::float8,
        (SELECT true FROM {STANDBY_CHANGE} WHERE bucket_id = o.bucket_id AND {_IS_DUE} ORDER BY created LIMIT 1)
            IS TRUE,
        p.partner
    FROM oldest o, LATERAL (
        SELECT partner FROM {STANDBY_PAIR}
        WHERE bucket_id = o.bucket_id AND role IN ('{Role.SERVING}', '{Role.RETURNING}') AND pairing IS NOT NULL LIMIT 1
    ) p
    """
)
"""The query for each bucket with changes: its ID, the age of the oldest, whether any is due, and the other region."""

# A row that is locked is being changed again, and would otherwise make this statement deadlock with its writer.
SETTLE = statement(
    f"""
    WITH found AS MATERIALIZED (
        SELECT o.*, c.revision = coalesce(o.revision, c.revision) AS is_current
        FROM jsonb_to_recordset(%(outcomes)s::text::jsonb)
                AS o (id bigint, revision bigint, delay float8, problem text),
            LATERAL (SELECT revision FROM {STANDBY_CHANGE} WHERE id = o.id AND {_BUCKET} FOR UPDATE SKIP LOCKED) c
    )
    , confirmed AS (
        DELETE FROM {STANDBY_CHANGE} WHERE id = ANY (ARRAY(SELECT id FROM found WHERE delay IS NULL AND is_current))
    )
    UPDATE {STANDBY_CHANGE} c SET (created, retry_at, problem) = (
        SELECT CASE WHEN delay IS NULL THEN greatest(c.created, %(read_at)s::timestamptz) ELSE c.created END,
            CASE WHEN is_current THEN clock_timestamp() + make_interval(secs => delay) END, problem
        FROM found WHERE id = c.id LIMIT 1
    )
    WHERE id = ANY (ARRAY(SELECT id FROM found WHERE NOT (delay IS NULL AND is_current)))
    """
)
ADD = statement(
    f"""
    INSERT INTO {STANDBY_CHANGE} (bucket_id, kind, key, name) SELECT %(bucket_id)s::bigint, * FROM {_NAMES}
    ON CONFLICT DO NOTHING
    """
)
CHANGED = statement(
    f"""
    SELECT i.place - 1 FROM {_NAMES} WITH ORDINALITY AS i (kind, key, name, place), LATERAL (
        SELECT FROM {STANDBY_CHANGE} c
        WHERE {_BUCKET} AND c.kind = i.kind AND c.key = i.key AND c.name = i.name AND revision > 0 LIMIT 1
    ) c
    """
)

# A scan queues its next page once the last one is confirmed, so it never holds back a new change for long.
# A token may wait for a version that has a problem.
READ_SCAN = statement(
    f"""
    SELECT position, (
        SELECT true FROM {STANDBY_CHANGE} WHERE {_BUCKET} AND created < s.created AND problem IS NULL
            AND kind <> '{ItemKind.PUT_TOKEN}'
        ORDER BY created LIMIT 1
    ) IS NULL
    FROM {STANDBY_CHANGE} s WHERE {_SCAN}
    """
)
MOVE_SCAN = statement(
    f"""
    UPDATE {STANDBY_CHANGE}
    SET position = %(position)s::text::jsonb, created = clock_timestamp() + interval '1 microsecond' WHERE {_SCAN}
    """
)
REST_SCAN = statement(f"UPDATE {STANDBY_CHANGE} SET retry_at = clock_timestamp() + interval '1 second' WHERE {_SCAN}")
END_SCAN = statement(f"DELETE FROM {STANDBY_CHANGE} WHERE {_SCAN}")
DUE = statement(
    f"""
    SELECT id, revision, kind, key, name FROM {STANDBY_CHANGE}
    WHERE {_BUCKET} AND kind <> '{ItemKind.SCAN}' AND {_IS_DUE} ORDER BY created LIMIT {PAGE_SIZE}
    """
)
PROGRESS = statement(
    f"""
    SELECT now(), {NOW_MICROSECONDS}, count(*) = 0, count(problem) > 0
    FROM (SELECT problem FROM {STANDBY_CHANGE} WHERE {_BUCKET} ORDER BY created LIMIT {PAGE_SIZE}) oldest
    """
)


class Change(NamedTuple):
    id: int
    revision: int
    name: ItemName


class Outcome(NamedTuple):
    """What the other region has done with a change."""

    id: int
    revision: int | None
    delay: float | None = None
    """The seconds after which to send it again, or None if it is confirmed."""
    problem: str | None = None


class Backlog(NamedTuple):
    bucket_id: int
    seconds: float
    is_due: bool
    partner: str


class Progress(NamedTuple):
    began: datetime
    """The start of the transaction, which has read every change from before."""
    microseconds: int
    is_empty: bool
    is_stuck: bool
    """Whether one of the oldest changes cannot be copied."""


async def has_partner(pool: MetadataPool, names: Sequence[str]) -> bool:
    return bool(await pool.read(HAS_PARTNER, {"partner": TextArray(names)}))


async def backlogs(pool: MetadataPool) -> list[Backlog]:
    return [Backlog(*row) for row in await pool.read(BACKLOGS, {})]


async def settle(connection: Connection, bucket_id: int, outcomes: Sequence[Outcome], read_at: datetime | None) -> None:
    """Remove the confirmed changes. An item that has changed again is as old as the round, which began at `read_at`."""
    if outcomes:
        encoded = json.dumps([each._asdict() for each in outcomes])
        await connection.execute(SETTLE, {"bucket_id": bucket_id, "outcomes": encoded, "read_at": read_at})


async def add(connection: Connection, bucket_id: int, names: Sequence[ItemName]) -> None:
    if names:
        await connection.execute(ADD, name_parameters(bucket_id, names))


async def changed_among(connection: Connection, bucket_id: int, names: Sequence[ItemName]) -> set[ItemName]:
    """Return the items with a change of this region that the other one has not confirmed."""
    rows = await (await connection.execute(CHANGED, name_parameters(bucket_id, names))).fetchall()
    return {names[place] for (place,) in rows}


async def continue_scan(connection: Connection, bucket_id: int) -> bool:
    """Queue the next page of the bucket's scan if it is due, and return whether a scan is still running."""
    bucket = {"bucket_id": bucket_id}
    if (scan := await (await connection.execute(READ_SCAN, bucket)).fetchone()) is None:
        return False
    position, is_due = scan
    if is_due:
        names = await next_names(connection, bucket_id, ItemName(*position or FIRST_ITEM), PAGE_SIZE)
        if not names:
            await connection.execute(END_SCAN, bucket)
            return False
        await add(connection, bucket_id, names)
        await connection.execute(MOVE_SCAN, bucket | {"position": json.dumps(names[-1])})
    await connection.execute(REST_SCAN, bucket)
    return True


async def due(connection: Connection, bucket_id: int) -> list[Change]:
    rows = await (await connection.execute(DUE, {"bucket_id": bucket_id})).fetchall()
    return [Change(change_id, revision, ItemName(*name)) for change_id, revision, *name in rows]


async def progress(connection: Connection, bucket_id: int) -> Progress:
    [row] = await (await connection.execute(PROGRESS, {"bucket_id": bucket_id})).fetchall()
    return Progress(*row)
