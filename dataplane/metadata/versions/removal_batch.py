"""Deletes many keys or versions of one bucket with a fixed number of statements, for DeleteObjects and lifecycle rules.

It handles only deletes that succeed without further checks. The caller passes the others to `removal.py`, which
decides on conditions, Object Lock, suspended versioning and missing versions.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from dataplane.contracts.buckets import BucketRecord, Versioning
from dataplane.contracts.objects import NO_CONDITIONS, DeleteItem, DeleteResult
from dataplane.errors import NoSuchBucket
from dataplane.metadata.database.arrays import Int8Array, TextArray, TimeArray
from dataplane.metadata.database.key_locks import LOCK_KEYS
from dataplane.metadata.database.pool import Connection
from dataplane.metadata.database.tables import INDEXED_BY_ID, JOURNAL, JOURNAL_SEQUENCE, OBJECT_VERSION, statement
from dataplane.metadata.journal.event_details import origin_parameter, returned_details
from dataplane.metadata.versions.commit import VersionPlan
from dataplane.metadata.versions.key_lock import LOCK_BUCKET, LOCKED_COLUMNS, LockedKey, LockedRow
from dataplane.metadata.versions.preconditions.group_payloads import is_payload_key
from dataplane.metadata.versions.removal import plan_marker, remove_rows

BATCH_SIZE = 128
"""The most deletes per transaction. Each takes one of PostgreSQL's 64 locks per connection, which sessions share."""
MAX_PARTS = 100
"""Versions with more parts are removed singly, which bounds the size of a transaction."""

_OF_KEY = f"SELECT {LOCKED_COLUMNS} FROM {OBJECT_VERSION} WHERE bucket_id = %(bucket_id)s::bigint AND key = i.key"

# Rows are locked in the order of their keys, as by the batches that take no key locks.
LOCK_TARGETS = statement(
    f"""
    SELECT i.place, v.* FROM (
        SELECT * FROM unnest(%(places)s::bigint[], %(keys)s::text[], %(version_ids)s::text[]) AS i (place, key, named)
        ORDER BY key COLLATE "C"
    ) i, LATERAL (
        SELECT * FROM ({_OF_KEY} AND is_current AND version_id = coalesce(i.named, version_id) FOR UPDATE) current
        UNION ALL
        SELECT * FROM ({_OF_KEY} AND version_id = i.named AND {INDEXED_BY_ID} FOR UPDATE) past
        LIMIT 1
    ) v
    """
)

DEMOTE = statement(f"UPDATE {OBJECT_VERSION} SET is_current = false WHERE id = ANY (%(row_ids)s::bigint[])")

ADD_MARKERS = statement(
    f"""
    WITH fresh AS (
        INSERT INTO {OBJECT_VERSION} (bucket_id, key, version_id, created, delete_marker, replication, change)
        SELECT %(bucket_id)s::bigint, key, version_id, created, true, %(replication)s::text,
            nextval('{JOURNAL_SEQUENCE}')
        FROM unnest(%(keys)s::text[], %(version_ids)s::text[], %(times)s::timestamptz[]) AS i (key, version_id, created)
        RETURNING change, bucket_id, key, version_id, {returned_details()}
    )
    INSERT INTO {JOURNAL} (id, bucket_id, size, bytes_delta, versions_delta, kind, key, version_id, etag, details)
    SELECT change, bucket_id, 0, 0, 1, %(journal_kind)s::bigint, key, version_id, '', details FROM fresh
    """
)


def is_plain(item: DeleteItem) -> bool:
    return not (item.conditions or is_payload_key(item.key) or "\0" in item.key + (item.version_id or ""))


async def delete_many(
    connection: Connection,
    bucket: BucketRecord,
    items: dict[int, DeleteItem],
    *,
    expired: bool = False,
    is_expected: Callable[[int, LockedRow | None], bool] = lambda _place, _row: True,
) -> dict[int, DeleteResult]:
    """Perform plain deletes inside a transaction, and return the results of those that were handled, by place.

    The effect is that of first adding all delete markers and then removing all versions. An item is left alone unless
    `is_expected` accepts the row that it would hide or remove. Raises NoSuchBucket.
    """
    state, rows = await lock_targets(connection, bucket, items)
    markers: dict[str, VersionPlan] = {}
    removed: dict[LockedRow, str] = {}
    results: dict[int, DeleteResult] = {}
    for place, item in items.items():
        row = rows.get(place)
        if not is_expected(place, row):
            continue
        if item.version_id is not None or state.versioning is Versioning.UNVERSIONED:
            if row and row not in removed and _is_removable(state, row, item):
                removed[row] = item.key
                results[place] = DeleteResult(item.version_id, delete_marker=row.delete_marker)
        elif state.versioning is Versioning.ENABLED and item.key not in markers:
            held = replace(state, key=item.key, rows=(row,) if row else ())
            markers[item.key] = plan = plan_marker(held, NO_CONDITIONS, expired=expired)
            existed = row is not None and not row.delete_marker
            results[place] = DeleteResult(plan.version_id, delete_marker=True, existed=existed)
    if markers:
        await _add_markers(connection, bucket, list(markers), list(markers.values()))
    if removed:
        uncovered = [key for row, key in removed.items() if row.is_current and key not in markers]
        await remove_rows(connection, state, list(removed), uncovered, expired=expired)
    return results


def _is_removable(state: LockedKey, row: LockedRow, item: DeleteItem) -> bool:
    return row.part_count <= MAX_PARTS and not row.is_protected(state.now, bypass_governance=item.bypass_governance)


async def lock_targets(
    connection: Connection, bucket: BucketRecord, items: dict[int, DeleteItem]
) -> tuple[LockedKey, dict[int, LockedRow]]:
    """Lock the keys. Return the bucket's state, and the named or else the current version of each item that has one."""
    parameters = {
        "bucket_id": bucket.id,
        "places": Int8Array(list(items)),
        "keys": TextArray([item.key for item in items.values()]),
        "version_ids": TextArray([item.version_id for item in items.values()]),
    }
    async with connection.pipeline():
        await connection.execute(
            LOCK_KEYS, {"bucket_id": Int8Array([bucket.id] * len(items)), "key": parameters["keys"]}
        )
        state = await connection.execute(LOCK_BUCKET, parameters, binary=True)
        targets = await connection.execute(LOCK_TARGETS, parameters, binary=True)
    if (bucket_row := await state.fetchone()) is None:
        raise NoSuchBucket(bucket.name)
    versioning, object_lock, now, *_ = bucket_row
    rows = {place: LockedRow(*row) for place, *row in await targets.fetchall()}
    return LockedKey(bucket.id, "", Versioning(versioning), object_lock, now, None, ()), rows


async def _add_markers(
    connection: Connection, bucket: BucketRecord, keys: Sequence[str], plans: Sequence[VersionPlan]
) -> None:
    await connection.execute(DEMOTE, {"row_ids": Int8Array([plan.demoted.id for plan in plans if plan.demoted])})
    parameters = {
        "bucket_id": bucket.id,
        "keys": TextArray(keys),
        "version_ids": TextArray([plan.version_id for plan in plans]),
        "times": TimeArray([plan.columns["created"] for plan in plans]),
        "replication": plans[0].columns["replication"],
        "journal_kind": plans[0].journal_kind.value,
    }
    await connection.execute(ADD_MARKERS, parameters | origin_parameter())
