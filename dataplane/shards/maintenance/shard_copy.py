"""Copies a shard unchanged from one store to another, in pieces of 4 MiB.

The caller must verify the copy before relying on it.
"""

from __future__ import annotations

from dataplane.contracts.storage import BlobRecord
from dataplane.erasure.stripes import SHARD_HEADER_BYTES, StripeLayout
from dataplane.shards.maintenance.inspect import TRANSPORT_PIECE_BYTES, ThrottleCallback
from dataplane.transport.base import ShardFailure, ShardTransport, StoreFailed


async def copy_shard(
    transport: ShardTransport, blob: BlobRecord, index: int, target: int, *, pace: ThrottleCallback
) -> int:
    """Copy shard `index` of `blob` to the store `target` and return its length in bytes. Raises `ShardFailure`."""
    length = StripeLayout.of(blob).shard_bytes
    readers = transport.read_groups(blob.shards_id, {index: blob.stores[index]})
    writers = transport.write_groups(blob.shards_id, {index: target}, length, replacing=True)
    if not readers or not writers:
        raise StoreFailed(f"store {blob.stores[index]} or {target} is not known to this node")
    reader, writer = readers[0], writers[0]
    header, start = b"", 0
    try:
        while start < length:
            count = min(TRANSPORT_PIECE_BYTES, length - start)
            await pace(2 * count)
            found = (await reader.read([index], [(start, count)]))[index]
            if isinstance(found, ShardFailure):
                raise found
            data = memoryview(found[0])
            if start == 0:
                header, data = bytes(data[:SHARD_HEADER_BYTES]), data[SHARD_HEADER_BYTES:]
            start += count
            failures = await writer.append({index: [data]}, {index: header} if start >= length else None)
            if index in failures:
                raise failures[index]
    except BaseException:
        await writer.discard()
        raise
    finally:
        reader.close()
    return length
