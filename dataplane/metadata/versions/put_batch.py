"""The fast path for writes, which commits a batch of plain puts into unversioned buckets in one statement.

A plain put has no conditions, lock or ACL, and has either an inline body or one complete new blob. The same statement
releases the data that a put replaces.

A put falls back to `commit.py` if its bucket is versioned or deleted, or if the replaced row has parts or a blob that
is newer than the statement's snapshot. An upsert replaces the newest row, but the rest of the statement sees only what
was committed when it began.
"""

from __future__ import annotations

from collections.abc import Sequence

from dataplane.contracts.checksums import ChecksumType
from dataplane.contracts.objects import CommitResult, NewVersion, WriteKind
from dataplane.metadata.database.pool import MetadataPool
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
from dataplane.metadata.models import ObjectVersionRow
from dataplane.metadata.tasks.kinds import JournalKind
from dataplane.metadata.versions.batch_items import (
    ITEM_TYPES,
    cast_items,
    identity,
    item_blob_parameters,
    item_parameters,
    unnest_items,
)
from dataplane.metadata.versions.blob_refs import BLOB_IS_VISIBLE, new_blobs, release_ctes
from dataplane.metadata.versions.preconditions.group_payloads import is_payload_key
from dataplane.telemetry.metrics import DATABASE_PUT

_KEPT = ("id", "bucket_id", "key", "version_id", "is_current")
"""The columns that identify the row of a key."""
_COMPUTED = ("change", "released_size", "released_blob_id")
_REPLACED = [field.column for field in ObjectVersionRow._meta.concrete_fields if field.column not in _KEPT + _COMPUTED]
"""The columns that an overwrite takes from the row that it would have inserted, whether or not the put sets them."""


def _put_statement(*, with_blobs: bool) -> Statement:
    types = ITEM_TYPES if with_blobs else {name: kind for name, kind in ITEM_TYPES.items() if name != "blob_id"}
    new_blob_ids = "ARRAY(SELECT blob_id FROM upsert WHERE blob_id IS NOT NULL)"
    blob_rows = f", new_blob AS ({new_blobs(f'b.id = ANY ({new_blob_ids})')})"
    return statement(
        f"""
        WITH clock AS MATERIALIZED (SELECT clock_timestamp() AS now)
        , state AS MATERIALIZED (
            SELECT bucket_id FROM {BUCKET_STATE}
            WHERE bucket_id = ANY (%(bucket_ids)s::bigint[]) AND NOT deleted AND versioning = 0
            ORDER BY bucket_id
            FOR KEY SHARE
        )
        , upsert AS (
            INSERT INTO {OBJECT_VERSION} AS v ({columns(ObjectVersionRow, *types, "created", "change")})
            SELECT {cast_items(types)}, (SELECT now FROM clock), nextval('{JOURNAL_SEQUENCE}')
            FROM (SELECT {unnest_items(types)}) i
            WHERE i.bucket_id = ANY (ARRAY(SELECT bucket_id FROM state))
            ON CONFLICT (bucket_id, key) WHERE is_current DO UPDATE SET
                {", ".join(f"{name} = excluded.{name}" for name in _REPLACED)},
                change = nextval('{JOURNAL_SEQUENCE}'),
                released_size = v.size,
                released_blob_id = v.blob_id
            WHERE v.part_count = 0
                AND {BLOB_IS_VISIBLE}
            RETURNING v.bucket_id, v.key, v.size, v.etag, v.blob_id, v.change, v.released_size, v.released_blob_id,
                {returned_details(BATCH_ORIGIN)}
        )
        {blob_rows if with_blobs else ""}
        , event AS (
            INSERT INTO {JOURNAL}
                (id, bucket_id, size, bytes_delta, versions_delta, kind, key, version_id, etag, details)
            SELECT change, bucket_id, size, size - coalesce(released_size, 0),
                CASE WHEN released_size IS NULL THEN 1 ELSE 0 END, {JournalKind.PUT:d}, key, '', etag, details
            FROM upsert
        )
        , replaced AS (SELECT bucket_id, released_blob_id AS blob_id FROM upsert WHERE released_blob_id IS NOT NULL)
        {release_ctes("replaced", "bucket_id")}
        SELECT
            (SELECT now FROM clock),
            CASE WHEN (SELECT count(*) FROM upsert) < cardinality(%(key)s::text[]) THEN ARRAY(
                SELECT i.place
                FROM unnest(%(bucket_id)s::bigint[], %(key)s::text[]) WITH ORDINALITY AS i (bucket_id, key, place)
                WHERE NOT EXISTS (SELECT FROM upsert u WHERE u.bucket_id = i.bucket_id AND u.key = i.key)
            ) END
        """
    )


PUT_INLINE = _put_statement(with_blobs=False)
PUT_ANY = _put_statement(with_blobs=True)


def is_batchable(new: NewVersion) -> bool:
    """Return whether a put is eligible for the unversioned batch."""
    attributes = new.attributes
    return not (
        new.parts
        or new.shared
        or new.owed_shards
        or new.kind is not WriteKind.PUT
        or attributes.legal_hold is not None
        or attributes.lock_mode
        or attributes.retain_until is not None
        or attributes.acl
        or is_payload_key(new.key)
        or attributes.seal is not None
        or (new.checksum is not None and new.checksum.type is not ChecksumType.FULL_OBJECT)
    )


async def put_batch(pool: MetadataPool, batch: Sequence[NewVersion]) -> list[CommitResult | None]:
    """Commit puts of distinct keys, and return their results in order, with None for those that must fall back."""
    # Every writer locks rows in this order, so batches cannot deadlock.
    order = sorted(range(len(batch)), key=lambda place: identity(batch[place]))
    items = [batch[place] for place in order]
    query, parameters = (
        (PUT_ANY, item_parameters(items) | item_blob_parameters(items))
        if any(item.blob is not None for item in items)
        else (PUT_INLINE, item_parameters(items))
    )
    [(now, refused)] = await pool.fetch(query, parameters | batch_origin_parameter(items), timed_as=DATABASE_PUT)
    committed: CommitResult | None = CommitResult(None, now)
    outcomes = [committed] * len(items)
    for place in refused or ():
        outcomes[order[place - 1]] = None
    return outcomes
