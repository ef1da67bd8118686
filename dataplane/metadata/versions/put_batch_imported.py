"""The fast path for imports, which commits a batch of first versions in one transaction.

It only inserts. A key that has a version already falls back to `commit.py`, which checks the import's conditions.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from dataplane.contracts.buckets import Versioning
from dataplane.contracts.guards import ImportedVersion, WriteGuards, import_of
from dataplane.contracts.objects import NULL_VERSION, CommitResult, NewVersion, WriteConditions
from dataplane.metadata.database.arrays import Int8Array, TextArray
from dataplane.metadata.database.key_locks import LOCK_KEYS
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import (
    BUCKET_STATE,
    JOURNAL,
    JOURNAL_SEQUENCE,
    OBJECT_VERSION,
    columns,
    statement,
)
from dataplane.metadata.journal.event_details import BATCH_ORIGIN, returned_details
from dataplane.metadata.models import BucketStateRow, ObjectVersionRow
from dataplane.metadata.records.rows import DEFAULT_RETENTION_FIELDS, read_default_retention
from dataplane.metadata.tasks.kinds import JournalKind
from dataplane.metadata.versions.batch_items import BatchFallback, cast_items, identity, unnest_items
from dataplane.metadata.versions.blob_refs import new_blobs
from dataplane.metadata.versions.put_batch_versioned import VERSION_TYPES, version_parameters
from dataplane.metadata.versions.updates.object_lock import with_default_retention
from dataplane.telemetry.metrics import DATABASE_PUT

LOCK_BUCKETS = statement(
    f"""
    SELECT bucket_id, versioning, clock_timestamp(), {columns(BucketStateRow, *DEFAULT_RETENTION_FIELDS)}
    FROM {BUCKET_STATE} WHERE bucket_id = ANY (%(bucket_ids)s::bigint[]) AND NOT deleted
    ORDER BY bucket_id
    FOR KEY SHARE
    """
)

PUT_FIRST_VERSIONS = statement(
    f"""
    WITH fresh AS (
        INSERT INTO {OBJECT_VERSION} ({columns(ObjectVersionRow, *VERSION_TYPES, "change")})
        SELECT {cast_items(VERSION_TYPES)}, nextval('{JOURNAL_SEQUENCE}') FROM (SELECT {unnest_items(VERSION_TYPES)}) i
        ON CONFLICT DO NOTHING
        RETURNING bucket_id, key, version_id, size, etag, blob_id, change, {returned_details(BATCH_ORIGIN)}
    )
    , new_blob AS ({new_blobs("b.id = ANY (ARRAY(SELECT blob_id FROM fresh WHERE blob_id IS NOT NULL))")})
    , event AS (
        INSERT INTO {JOURNAL} (id, bucket_id, size, bytes_delta, versions_delta, kind, key, version_id, etag, details)
        SELECT change, bucket_id, size, size, 1, {JournalKind.PUT:d}, key, version_id, etag, details FROM fresh
    )
    SELECT bucket_id, key FROM fresh
    """
)


class ImportedPut(NamedTuple):
    new: NewVersion
    imported: ImportedVersion


def as_first_version(new: NewVersion, conditions: WriteConditions) -> ImportedPut | None:
    """Return the item for a batch if a batchable put is an import that expects its key to have no version."""
    imported = import_of(conditions)
    if imported is None or imported.current or imported.replaces or imported.is_noncurrent:
        return None
    return ImportedPut(new, imported) if conditions == WriteGuards(imported=imported) else None


async def put_batch(pool: MetadataPool, batch: Sequence[ImportedPut]) -> list[CommitResult | BatchFallback]:
    """Commit a batch of imports and return one outcome for each, in order. Each bucket and key must be unique."""
    return await pool.transaction(partial(_put, batch=batch), what="the keys of a batch", timed_as=DATABASE_PUT)


async def _put(connection: Connection, batch: Sequence[ImportedPut]) -> list[CommitResult | BatchFallback]:
    # Batches of plain puts take no key locks, and insert in this order too, so the two cannot deadlock.
    ordered = sorted(batch, key=lambda item: identity(item.new))
    keys = {
        "bucket_ids": Int8Array(sorted({new.bucket_id for new, _ in ordered})),
        "bucket_id": Int8Array([new.bucket_id for new, _ in ordered]),
        "key": TextArray([new.key for new, _ in ordered]),
    }
    await connection.execute(LOCK_KEYS, keys)
    states = await connection.execute(LOCK_BUCKETS, keys, binary=True)
    buckets = {bucket_id: state for bucket_id, *state in await states.fetchall()}
    items, results = [], {}
    for new, imported in (item for item in ordered if item.new.bucket_id in buckets):
        versioning, now, *default = buckets[new.bucket_id]
        has_versions = Versioning(versioning) is not Versioning.UNVERSIONED
        if has_versions or imported.version_id == NULL_VERSION:
            items.append(
                with_default_retention(new, read_default_retention(default), now, WriteGuards(imported=imported))
            )
            results[identity(new)] = CommitResult(imported.version_id if has_versions else None, imported.created)
    written = []
    if items:
        cursor = await connection.execute(PUT_FIRST_VERSIONS, version_parameters(items, list(results.values())))
        written = await cursor.fetchall()
    committed = {(bucket_id, key): results[bucket_id, key] for bucket_id, key in written}
    return [committed.get(identity(new), BatchFallback.ROW) for new, _ in batch]
