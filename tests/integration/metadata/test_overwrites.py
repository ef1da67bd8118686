"""A plain put updates the row of its key in place, and leaves nothing of the object that it replaces."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime

import pytest

from dataplane.contracts.guards import WriteGuards
from dataplane.contracts.objects import NewVersion
from dataplane.jobs.cleanup.inherited_status import InheritedStatusRepair
from dataplane.jobs.scans.passes import PassRunner
from dataplane.metadata.records.version_ids import new_id
from dataplane.metadata.store import MetadataStore
from dataplane.tasks.leased import LeaseManager
from tests.support.doubles.memory_tasks import MemoryPassRows
from tests.support.metadata import make_bucket, make_inline, make_sharded, rows

ROWS = """
    SELECT to_jsonb(v) - '{id,key,created,change,blob_id,released_size,released_blob_id}'::text[]
    FROM object_version v WHERE bucket_id = %s
    """
OPTIONAL_COLUMNS = """
    SELECT column_name, data_type FROM information_schema.columns
    WHERE table_name = 'object_version' AND is_nullable = 'YES' AND data_type <> 'uuid'
    """
SAMPLES = {"timestamp with time zone": "now()", "boolean": "false", "ARRAY": "'{}'"}


@pytest.mark.parametrize("make", [make_inline, make_sharded])
async def test_an_overwritten_row_equals_a_fresh_one(
    store: MetadataStore, regional_url: str, make: Callable[..., NewVersion]
) -> None:
    bucket = make_bucket(regional_url)
    await store.put(bucket, make_inline(bucket, "overwritten"))
    filled = ", ".join(
        f"{name} = {SAMPLES.get(kind, repr('4'))}" for name, kind in rows(regional_url, OPTIONAL_COLUMNS)
    )
    rows(regional_url, f"UPDATE object_version SET {filled} WHERE bucket_id = %s RETURNING 1", [bucket.id])
    for key in ("overwritten", "fresh"):
        await store.put(bucket, make(bucket, key, etag="same"))
    first, second = rows(regional_url, ROWS, [bucket.id])
    assert first == second


async def test_an_inherited_status_is_cleared_and_the_object_is_queued(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    for key in ("replica", "replica", "own"):
        await store.put(bucket, make_inline(bucket, key), WriteGuards(replica_of=new_id(datetime.now(UTC))))
    await store.put(bucket, make_inline(bucket, "own"))
    as_release_0_4 = "UPDATE object_version SET replication = 'REPLICA' WHERE bucket_id = %s RETURNING 1"
    rows(regional_url, as_release_0_4, [bucket.id])

    leases = MemoryPassRows()
    await InheritedStatusRepair(store.pool, PassRunner(leases, LeaseManager(leases, "steward"))).run()

    statuses = rows(regional_url, "SELECT key, replication FROM object_version WHERE bucket_id = %s", [bucket.id])
    assert dict(statuses) == {"replica": "REPLICA", "own": None}
    assert rows(regional_url, "SELECT key FROM task WHERE kind = 'ReplicateObject'") == [(f"{bucket.id}/own",)]
