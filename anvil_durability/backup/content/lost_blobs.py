"""Records the blobs whose content could not be restored.

Such a blob gets a row without shards, and is then lost like any other: reads fail, the scans report it, backups name
its objects, and a repair can give it shards.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection
from dataclasses import replace
from typing import Final
from uuid import UUID

from anvil_durability.backup.rows.snapshot import open_connection
from anvil_durability.databases.long_transactions import disable_timeouts
from dataplane.contracts.storage import BlobRecord
from dataplane.jobs.verify.verdicts import VerifyDepth
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import OBJECT_VERSION, VERSION_PART
from dataplane.metadata.redundancy.lost_versions import MAX_LISTED, LostVersionRows
from dataplane.shards.blob_ids import new_blob_id
from dataplane.shards.writing.store_selection import WriteSettings, choose_stores
from dataplane.transport.base import ShardTransport

_USERS: Final = f"""
    SELECT id, bucket_id FROM {OBJECT_VERSION} WHERE coalesce(blob_id, pack_id) = ANY (%(ids)s)
    UNION SELECT v.id, v.bucket_id FROM {VERSION_PART} p JOIN {OBJECT_VERSION} v ON v.id = p.version_row_id
    WHERE p.blob_id = ANY (%(ids)s)
    """  # noqa: S608


async def without_shards(transport: ShardTransport, blob: BlobRecord, settings: WriteSettings) -> BlobRecord:
    """Return the blob with the stores that its shards would be on. Raises `QuorumNotReached` or `StorageFull`."""
    topology, stripe = await choose_stores(transport, 0, settings, None)
    stores = tuple(store.number for store in stripe.place(blob.id.bytes, topology))
    return replace(blob, profile=stripe.profile, stores=stores, coded_as=new_blob_id())


async def report_losses(pool: MetadataPool, regional_url: str, blob_ids: Collection[UUID], depth: VerifyDepth) -> None:
    """Make `anvil cluster status` report the versions that use the blobs. `depth` is the check that finds them."""
    if blob_ids:
        await LostVersionRows(pool).add(*await asyncio.to_thread(_users, regional_url, blob_ids), depth.value)


def _users(regional_url: str, blob_ids: Collection[UUID]) -> tuple[dict[int, int], set[int]]:
    """Return the buckets of the first versions by row ID, and the buckets of the others."""
    first: dict[int, int] = {}
    others: set[int] = set()
    with open_connection(regional_url) as connection:
        disable_timeouts(connection)
        for row_id, bucket_id in connection.cursor().stream(_USERS, {"ids": list(blob_ids)}):
            if len(first) < MAX_LISTED:
                first[row_id] = bucket_id
            else:
                others.add(bucket_id)
    return first, others
