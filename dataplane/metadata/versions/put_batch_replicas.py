"""The fast path for replication within the region, which commits a batch of replicas in one transaction.

It writes only replicas that become the newest version of their key. All others fall back to `commit.py`.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from functools import partial
from typing import NamedTuple

from dataplane.contracts.guards import WriteGuards, original_version_id
from dataplane.contracts.objects import CommitResult, NewVersion, WriteConditions, WriteKind
from dataplane.metadata.database.arrays import Int8Array, TextArray
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.records.version_ids import id_timestamp
from dataplane.metadata.tasks.kinds import JournalKind, ReplicationStatus
from dataplane.metadata.versions.batch_items import BatchFallback
from dataplane.metadata.versions.put_batch_versioned import (
    VERSION_TYPES,
    is_batchable,
    lock_keys,
    put_statement,
    version_parameters,
)
from dataplane.metadata.versions.updates.object_lock import with_default_retention
from dataplane.telemetry.metrics import DATABASE_PUT

PUT_REPLICAS = put_statement(VERSION_TYPES | {"replication": "text"}, JournalKind.COPY)


class ReplicaPut(NamedTuple):
    new: NewVersion
    version_id: str
    created: datetime


def as_replica(new: NewVersion, conditions: WriteConditions) -> ReplicaPut | None:
    """Return the item for a batch if the write is a plain copy that creates a replica."""
    version_id = original_version_id(conditions)
    if version_id is None or conditions != WriteGuards(replica_of=version_id) or not is_batchable(new, WriteKind.COPY):
        return None
    created = id_timestamp(version_id)
    return None if created is None else ReplicaPut(new, version_id, created)


async def put_batch(pool: MetadataPool, batch: Sequence[ReplicaPut]) -> list[CommitResult | BatchFallback]:
    """Commit a batch of replicas and return one outcome for each, in order. Each bucket and key must be unique."""
    return await pool.transaction(partial(_put, batch=batch), what="the keys of a batch", timed_as=DATABASE_PUT)


async def _put(connection: Connection, batch: Sequence[ReplicaPut]) -> list[CommitResult | BatchFallback]:
    buckets, current = await lock_keys(connection, [item.new for item in batch])
    items, written = [], {}
    for place, (new, version_id, created) in enumerate(batch):
        if new.bucket_id in buckets and (place not in current or current[place][1] < created):
            now, default_retention = buckets[new.bucket_id]
            items.append(with_default_retention(new, default_retention, now))
            written[place] = CommitResult(version_id, created)
    if items:
        parameters = version_parameters(items, list(written.values())) | {
            "replication": TextArray([ReplicationStatus.REPLICA.value] * len(items)),
            "demoted_row_ids": Int8Array([current[place][0] for place in written if place in current]),
        }
        await connection.execute(PUT_REPLICAS, parameters)
    return [written.get(place, BatchFallback.ROW) for place in range(len(batch))]
