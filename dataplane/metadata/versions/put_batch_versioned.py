"""The fast path for versioned buckets, which commits a batch of unconditional puts in one transaction.

It locks the keys, reads the existing state and then writes. Each statement takes its snapshot after the previous one
has finished, and no other writer can change a locked key of a versioned bucket. A put into a bucket without versioning
enabled is not written, and its outcome is `BatchFallback.BUCKET`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from functools import partial
from typing import Any

from dataplane.contracts.buckets import DefaultRetention, Versioning
from dataplane.contracts.objects import NULL_VERSION, CommitResult, NewVersion, WriteKind
from dataplane.metadata.database.arrays import BoolArray, Int8Array, PgArray, TextArray, TimeArray
from dataplane.metadata.database.key_locks import LOCK_KEYS
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import (
    BUCKET_STATE,
    JOURNAL,
    JOURNAL_SEQUENCE,
    OBJECT_VERSION,
    Statement,
    columns,
    statement,
)
from dataplane.metadata.journal.event_details import (
    BATCH_ORIGIN,
    batch_origin_parameter,
    returned_details,
)
from dataplane.metadata.models import BucketStateRow, ObjectVersionRow
from dataplane.metadata.records.rows import DEFAULT_RETENTION_FIELDS, checksum_type_or_none, read_default_retention
from dataplane.metadata.records.version_ids import new_id
from dataplane.metadata.tasks.kinds import JournalKind
from dataplane.metadata.versions.batch_items import (
    ITEM_TYPES,
    BatchFallback,
    cast_items,
    item_blob_parameters,
    item_parameters,
    unnest_items,
)
from dataplane.metadata.versions.blob_refs import new_blobs
from dataplane.metadata.versions.key_lock import TICK
from dataplane.metadata.versions.preconditions.group_payloads import is_payload_key
from dataplane.metadata.versions.updates.object_lock import with_default_retention
from dataplane.telemetry.metrics import DATABASE_PUT

VERSION_TYPES = ITEM_TYPES | {
    "version_id": "text",
    "created": "timestamptz",
    "checksum_type": "text",
    "retain_until": "timestamptz",
    "lock_mode": "text",
    "legal_hold": "boolean",
}

_ITEMS = "unnest(%(bucket_id)s::bigint[], %(key)s::text[]) WITH ORDINALITY AS i (bucket_id, key, place)"

LOCK_BUCKETS = statement(
    f"""
    SELECT bucket_id, clock_timestamp(), {columns(BucketStateRow, *DEFAULT_RETENTION_FIELDS)} FROM {BUCKET_STATE}
    WHERE bucket_id = ANY (%(bucket_ids)s::bigint[]) AND NOT deleted AND versioning = {Versioning.ENABLED:d}
    ORDER BY bucket_id
    FOR KEY SHARE
    """
)

CURRENT_ROWS = statement(
    f"""
    SELECT i.place, v.id, v.created FROM {_ITEMS}
    JOIN LATERAL (
        SELECT id, created FROM {OBJECT_VERSION} o
        WHERE o.bucket_id = i.bucket_id AND o.key = i.key AND o.is_current
        LIMIT 1
    ) v ON true
    """
)


def put_statement(types: Mapping[str, str], kind: JournalKind) -> Statement:
    # The insert depends on `room`, which counts `demoted`, so the old current rows are demoted first.
    return statement(
        f"""
        WITH demoted AS (
            UPDATE {OBJECT_VERSION} SET is_current = false WHERE id = ANY (%(demoted_row_ids)s::bigint[]) RETURNING id
        )
        , room AS MATERIALIZED (SELECT count(*) AS demoted FROM demoted)
        , fresh AS (
            INSERT INTO {OBJECT_VERSION} ({columns(ObjectVersionRow, *types, "change")})
            SELECT {cast_items(types)}, nextval('{JOURNAL_SEQUENCE}')
            FROM (SELECT {unnest_items(types)} FROM room WHERE room.demoted >= 0) i
            RETURNING bucket_id, key, version_id, size, etag, change, {returned_details(BATCH_ORIGIN)}
        )
        , new_blob AS ({new_blobs()})
        INSERT INTO {JOURNAL} (id, bucket_id, size, bytes_delta, versions_delta, kind, key, version_id, etag, details)
        SELECT change, bucket_id, size, size, 1, {kind:d}, key, version_id, etag, details FROM fresh
        """
    )


PUT_VERSIONS = put_statement(VERSION_TYPES, JournalKind.PUT)


def is_batchable(new: NewVersion, kind: WriteKind = WriteKind.PUT) -> bool:
    """Return whether a put is eligible for the versioned batch."""
    attributes = new.attributes
    return not (
        new.parts
        or new.shared
        or new.owed_shards
        or attributes.acl
        or attributes.seal is not None
        or new.kind is not kind
        or is_payload_key(new.key)
    )


async def put_batch(pool: MetadataPool, batch: Sequence[NewVersion]) -> list[CommitResult | BatchFallback]:
    """Commit a batch of puts and return one outcome for each, in order. Each bucket and key must be unique."""
    return await pool.transaction(partial(_put, batch=batch), what="the keys of a batch", timed_as=DATABASE_PUT)


async def lock_keys(
    connection: Connection, batch: Sequence[NewVersion]
) -> tuple[dict[int, tuple[datetime, DefaultRetention | None]], dict[int, tuple[int, datetime]]]:
    """Lock the keys and their buckets.

    Return the time and the default retention of each bucket that has versioning enabled, and the row ID and creation
    time of each key's current version, by its position in the batch.
    """
    keys = {
        "bucket_ids": Int8Array(sorted({item.bucket_id for item in batch})),
        "bucket_id": Int8Array([item.bucket_id for item in batch]),
        "key": TextArray([item.key for item in batch]),
    }
    await connection.execute(LOCK_KEYS, keys)
    state = await connection.execute(LOCK_BUCKETS, keys, binary=True)
    buckets = {bucket_id: (now, read_default_retention(default)) for bucket_id, now, *default in await state.fetchall()}
    cursor = await connection.execute(CURRENT_ROWS, keys, binary=True)
    current = {place - 1: (row_id, created) for place, row_id, created in await cursor.fetchall()}
    return buckets, current


async def _put(connection: Connection, batch: Sequence[NewVersion]) -> list[CommitResult | BatchFallback]:
    buckets, current = await lock_keys(connection, batch)
    outcomes: list[CommitResult | BatchFallback] = []
    items: list[NewVersion] = []
    demoted: list[int] = []
    for place, item in enumerate(batch):
        found = buckets.get(item.bucket_id)
        if found is None:
            outcomes.append(BatchFallback.BUCKET)
            continue
        created, default_retention = found
        items.append(with_default_retention(item, default_retention, created))
        if place in current:
            row_id, predecessor_created = current[place]
            demoted.append(row_id)
            created = max(created, predecessor_created + TICK)
        outcomes.append(CommitResult(new_id(created), created))
    if items:
        written = [outcome for outcome in outcomes if isinstance(outcome, CommitResult)]
        parameters = version_parameters(items, written) | {"demoted_row_ids": Int8Array(demoted)}
        await connection.execute(PUT_VERSIONS, parameters)
    return outcomes


def version_parameters(items: Sequence[NewVersion], written: Sequence[CommitResult]) -> dict[str, Any]:
    attributes = [item.attributes for item in items]
    more: dict[str, PgArray] = {
        "version_id": TextArray([outcome.version_id or NULL_VERSION for outcome in written]),
        "created": TimeArray([outcome.last_modified for outcome in written]),
        "checksum_type": TextArray([checksum_type_or_none(item.checksum) for item in items]),
        "retain_until": TimeArray([each.retain_until for each in attributes]),
        "lock_mode": TextArray([each.lock_mode or None for each in attributes]),
        "legal_hold": BoolArray([each.legal_hold for each in attributes]),
    }
    return item_parameters(items) | item_blob_parameters(items) | more | batch_origin_parameter(items)
