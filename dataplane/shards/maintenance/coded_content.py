"""Reads and writes a blob's content at the input of the erasure codec, as its sequence of encrypted segments.

This content is independent of the profile and the stores, and never changes. No key is needed to read or write it.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterable
from dataclasses import replace

from dataplane.contracts.storage import BlobRecord
from dataplane.erasure.codec import codec_for
from dataplane.erasure.stripes import SEAL_BYTES, StripeLayout
from dataplane.placement.domains import spread
from dataplane.placement.rendezvous import rank_stores
from dataplane.shards.maintenance.rebuild import BACKGROUND_TIMEOUTS, ShardSetWriter
from dataplane.shards.reading.fragments import FragmentReader
from dataplane.shards.writing.store_selection import WriteSettings, choose_stores
from dataplane.transport.base import ShardTransport


def content_bytes(blob: BlobRecord) -> int:
    stripes = StripeLayout.of(blob)
    return blob.size + (stripes.segments * SEAL_BYTES if stripes.sealed else 0)


async def read_content(transport: ShardTransport, blob: BlobRecord) -> AsyncGenerator[bytes, None]:
    """Yield each segment, decoded from verified fragments. Close the iterator. Raises `TooFewFragmentsError`."""
    stripes, codec = StripeLayout.of(blob), codec_for(blob.profile)
    fragments = FragmentReader(transport, blob, timeouts=BACKGROUND_TIMEOUTS)
    try:
        for segment in range(stripes.segments):
            yield codec.decode(await fragments.take_next(segment), stripes.coded_bytes(segment))
    finally:
        await fragments.close()


async def write_content(
    transport: ShardTransport, blob: BlobRecord, segments: AsyncIterable[bytes], settings: WriteSettings
) -> BlobRecord:
    """Write the segments with a profile that suits the available stores, and return the updated blob record.

    Either all shards become durable, or none remain. Raises `ShardFailure`, `StorageFull`, `QuorumNotReached` or any
    error from `segments`.
    """
    stores, profile = await choose_stores(transport, blob.size, settings, blob.wanted_profile)
    chosen = spread(rank_stores(blob.id.bytes, stores), profile.shards)
    new = replace(blob, profile=profile, stores=tuple(store.number for store in chosen))
    codec = codec_for(profile)
    writer = ShardSetWriter(transport, new, dict(enumerate(new.stores)), replacing=True)
    try:
        segment = 0
        async for coded in segments:
            await writer.append(segment, dict(enumerate(codec.encode(coded))))
            writer.require_all()
            segment += 1
        if segment == 0:
            await writer.publish_empty()
            writer.require_all()
    except BaseException:
        await writer.discard()
        raise
    return new
