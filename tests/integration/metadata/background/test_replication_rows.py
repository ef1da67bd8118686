"""Concurrent replications share their statements, and read no rows of other buckets."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from datetime import UTC, datetime

import psycopg
import pytest

from dataplane.contracts.buckets import BucketRecord, Versioning
from dataplane.contracts.guards import WriteGuards
from dataplane.contracts.objects import WriteKind
from dataplane.errors import PreconditionFailed
from dataplane.metadata.store import MetadataStore
from dataplane.replication.rows import ReplicationRows, ReplicationVersion
from tests.support.metadata import make_bucket, make_inline, rows
from tests.support.postgres import Databases
from tests.support.rows_read import rows_read, single_connection_store

EPOCH = datetime.fromtimestamp(0, UTC)


async def write(store: MetadataStore, bucket: BucketRecord, keys: str) -> dict[str, ReplicationVersion]:
    await asyncio.gather(*(store.put(bucket, make_inline(bucket, key)) for key in keys))
    pending = await ReplicationRows(store.pool).waiting(bucket.id, list(keys), EPOCH)
    return {key: version for key, [version] in pending.items()}


async def put_replica(store: MetadataStore, bucket: BucketRecord, key: str, version: ReplicationVersion) -> None:
    new = replace(make_inline(bucket, key), kind=WriteKind.COPY)
    await store.put(bucket, new, WriteGuards(replica_of=version.version_id))


async def test_replicas_share_a_transaction_and_are_written_once(store: MetadataStore, regional_url: str) -> None:
    source, target = (make_bucket(regional_url, Versioning.ENABLED) for _ in range(2))
    versions = await write(store, source, "abcdef")
    await asyncio.gather(*(put_replica(store, target, *item) for item in versions.items()))
    with pytest.raises(PreconditionFailed):
        await put_replica(store, target, "a", versions["a"])
    query = "SELECT count(*), count(DISTINCT xid) FROM journal WHERE bucket_id = %s"
    assert rows(regional_url, query, [target.id]) == [(6, 1)]


async def test_recording_an_origin_never_makes_an_original_a_replica(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url, Versioning.ENABLED)
    versions = await write(store, bucket, "a")
    await ReplicationRows(store.pool).of_key(bucket.id, "a").set_origin(versions["a"].version_id, 1)
    assert rows(regional_url, "SELECT replication FROM object_version WHERE bucket_id = %s", [bucket.id]) == [(None,)]


async def test_a_version_that_is_being_changed_delays_no_other(store: MetadataStore, regional_url: str) -> None:
    bucket, shared = make_bucket(regional_url, Versioning.ENABLED), ReplicationRows(store.pool)
    versions = await write(store, bucket, "ab")
    with psycopg.connect(regional_url) as writer:
        writer.execute("UPDATE object_version SET change = change + 1 WHERE id = %s", [versions["a"].row_id])
        changed, other = (
            asyncio.create_task(shared.of_key(bucket.id, key).save_status(version, "COMPLETED", None))
            for key, version in versions.items()
        )
        assert await other
    assert not await changed
    query = "SELECT replication FROM object_version WHERE bucket_id = %s ORDER BY key"
    assert rows(regional_url, query, [bucket.id]) == [("PENDING",), ("COMPLETED",)]


@pytest.mark.parametrize("is_analyzed", [False, True])
async def test_other_buckets_are_not_read(databases: Databases, is_analyzed: bool) -> None:
    async def replicate_bucket() -> None:
        source, target = (make_bucket(databases.regional_url, Versioning.ENABLED) for _ in range(2))
        versions = await write(store, source, "ab")
        await write(store, target, "b")
        await asyncio.gather(*(store.lookup_version(source, key, each.version_id) for key, each in versions.items()))
        for key, version in versions.items():
            of_key = ReplicationRows(store.pool).of_key(source.id, key)
            await put_replica(store, target, key, version)
            of_replica = ReplicationRows(store.pool).of_key(target.id, key)
            await of_replica.set_origin(version.version_id, source.id)
            assert await of_replica.origin(version.version_id) == source.id
            await of_key.newest_copied("remote", 0)
            await of_key.identical_versions(version)
            await of_key.save_status(version, "COMPLETED", None)
            await of_key.mark_changed([version.version_id])
            await of_key.mark_undeleted()

    async with single_connection_store(databases.regional_url) as store:
        before = await rows_read(store, replicate_bucket())
        others = b"INSERT INTO object_version (bucket_id, key, change) SELECT -1, generate_series(1, 3000), 0"
        await store.pool.execute(others, {})
        if is_analyzed:
            await store.pool.execute(b"ANALYZE object_version", {})
        assert 0 < await rows_read(store, replicate_bucket()) < before + 100
