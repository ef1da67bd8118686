"""Gives blobs whose content could not be restored a row without shards.

Such a blob is then lost like any other: reads fail, the scans and `anvil cluster status` report it, backups name its
objects, and a repair can give it shards.
"""

from __future__ import annotations

from dataclasses import replace

from dataplane.contracts.storage import BlobRecord
from dataplane.shards.blob_ids import new_blob_id
from dataplane.shards.writing.store_selection import WriteSettings, choose_stores
from dataplane.transport.base import ShardTransport


async def without_shards(transport: ShardTransport, blob: BlobRecord, settings: WriteSettings) -> BlobRecord:
    """Return the blob with the stores that its shards would be on. Raises `QuorumNotReached` or `StorageFull`."""
    topology, stripe = await choose_stores(transport, 0, settings, None)
    stores = tuple(store.number for store in stripe.place(blob.id.bytes, topology))
    return replace(blob, profile=stripe.profile, stores=stores, coded_as=new_blob_id())
