"""Reads a region's pairs, and records the rounds of their exchanges."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple
from uuid import UUID

from dataplane.contracts.standby import ItemKind, Role
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import (
    BUCKET_STATE,
    STANDBY_CHANGE,
    STANDBY_CONTACT,
    STANDBY_PAIR,
    columns,
    statement,
)
from dataplane.metadata.models import StandbyPairRow


class Pair(NamedTuple):
    """The columns of `StandbyPairRow` that an exchange needs."""

    bucket_id: int
    role: str
    term: int
    pairing: UUID | None
    is_ending: bool
    is_cleared: bool
    round_begun: int
    round_done: int
    comparison: int
    compare_after: list[str] | None
    is_outdated: bool
    was_complete: bool
    has_gaps: bool
    problem: str


class PairChanged(Exception):
    """The pair has another role, or another process has begun a later round. Nothing was written."""


BYPASS_TRIGGERS = statement("SELECT set_config('anvil.following', 'on', true)")
"""The statement that keeps a transaction's changes from being queued or refused."""
NOW_MICROSECONDS: Final = "(extract(epoch FROM clock_timestamp()) * 1e6)::bigint"
_BUCKET: Final = "bucket_id = %(bucket_id)s::bigint"
_UNCHANGED: Final = f"""
    {_BUCKET} AND (role, term, round_begun) = (%(role)s::text, %(term)s::bigint, %(round_begun)s::bigint)
    AND pairing = %(pairing)s::uuid
    """
_RECORDED: Final = (
    "role, round_begun, round_done, comparison, compare_after, is_outdated, was_complete, has_gaps, problem"
)

READ = statement(f"SELECT {columns(StandbyPairRow, *Pair._fields)} FROM {STANDBY_PAIR} WHERE {_BUCKET}")
READ_LOCKED = statement(f"{READ.decode()} FOR NO KEY UPDATE")
LOCK_UNCHANGED = statement(
    f"""
    SELECT FROM {STANDBY_PAIR}
    WHERE {_UNCHANGED} AND EXISTS (SELECT FROM {BUCKET_STATE} WHERE {_BUCKET} AND NOT deleted FOR KEY SHARE)
    FOR SHARE
    """
)
RECORD = statement(
    f"""
    UPDATE {STANDBY_PAIR} p
    SET ({_RECORDED}) = (SELECT {_RECORDED} FROM jsonb_populate_record(p, %(changes)s::text::jsonb))
    WHERE {_UNCHANGED}
    """
)
START_SCAN = statement(
    f"""
    WITH compared AS (
        UPDATE {STANDBY_PAIR} SET comparison = {NOW_MICROSECONDS} WHERE {_BUCKET} AND role = '{Role.SERVING}'
    )
    INSERT INTO {STANDBY_CHANGE} (bucket_id, kind, key, name) VALUES (%(bucket_id)s::bigint, '{ItemKind.SCAN}', '', '')
    ON CONFLICT (bucket_id, kind, key, name) DO UPDATE SET position = NULL, retry_at = NULL
    """
)

_FOLLOWING: Final = f"""
    SELECT bucket_id FROM {STANDBY_PAIR}
    WHERE partner = %(partner)s::text AND role = '{Role.FOLLOWING}' AND pairing IS NOT NULL
        AND bucket_id > %(after)s::bigint
    """
NEXT_FOLLOWING = statement(f"{_FOLLOWING} ORDER BY bucket_id LIMIT %(limit)s::bigint")
UNSETTLED = statement(
    f"{_FOLLOWING} AND (is_ending OR NOT was_complete OR compare_after IS NOT NULL OR problem <> '') ORDER BY bucket_id"
)
RECORD_CONTACT = statement(
    f"""
    INSERT INTO {STANDBY_CONTACT} (region, answered, delays) VALUES (%(partner)s::text, now(), %(delays)s::text::jsonb)
    ON CONFLICT (region) DO UPDATE SET answered = excluded.answered, delays = excluded.delays
    """
)


async def read_pair(connection: Connection, bucket_id: int, *, locked: bool = False) -> Pair | None:
    row = await (await connection.execute(READ_LOCKED if locked else READ, {"bucket_id": bucket_id})).fetchone()
    return None if row is None else Pair(*row)


async def require_unchanged(connection: Connection, pair: Pair) -> None:
    """Keep the pair's role and round until the transaction ends, or raise `PairChanged`."""
    if not (await connection.execute(LOCK_UNCHANGED, _identity(pair))).rowcount:
        raise PairChanged


async def record(connection: Connection, pair: Pair, **changes: Any) -> Pair:
    """Store the values that differ, and return the new pair. Raises `PairChanged`."""
    changed = pair._replace(**changes)
    parameters = _identity(pair) | {"changes": json.dumps(changes)}
    if changed != pair and not (await connection.execute(RECORD, parameters)).rowcount:
        raise PairChanged
    return changed


async def catch_up_with_restore(connection: Connection, pair: Pair, *, was_restored: bool) -> Pair:
    """Prepare this side for the repair of a pair of which one side was restored.

    The serving side scans the bucket in either case. If that side was restored, the standby first returns all it has.
    """
    if pair.role != Role.SERVING and was_restored:
        return await record(connection, pair, is_outdated=pair.role == Role.RETURNING, has_gaps=True)
    pair = await record(connection, pair, role=Role.SERVING if pair.role == Role.SERVING else Role.RETURNING)
    await connection.execute(START_SCAN, {"bucket_id": pair.bucket_id})
    return pair


async def following(pool: MetadataPool, partner: str, after: int, limit: int) -> Sequence[int]:
    rows = await pool.read(NEXT_FOLLOWING, {"partner": partner, "after": after, "limit": limit})
    return [bucket_id for (bucket_id,) in rows]


async def unsettled(pool: MetadataPool, partner: str) -> Sequence[int]:
    """Return the standbys that need a round even if the other region has no change for them."""
    return [bucket_id for (bucket_id,) in await pool.read(UNSETTLED, {"partner": partner, "after": 0})]


async def record_contact(pool: MetadataPool, partner: str, delays: Mapping[str, float]) -> None:
    await pool.execute(RECORD_CONTACT, {"partner": partner, "delays": json.dumps(delays)})


def _identity(pair: Pair) -> dict[str, Any]:
    names = {"bucket_id": pair.bucket_id, "pairing": pair.pairing}
    return names | {"role": str(pair.role), "term": pair.term, "round_begun": pair.round_begun}
