"""Writes a blob's content at the input of the erasure codec, as its sequence of encrypted segments.

This content is independent of the profile and the stores, and never changes. No key is needed to write it.
"""

from __future__ import annotations

from collections.abc import AsyncIterable
from dataclasses import replace

from dataplane.contracts.storage import BlobRecord
from dataplane.erasure.codec import codec_for
from dataplane.errors import ObjectDamaged
from dataplane.shards.maintenance.rebuild import ShardSetWriter
from dataplane.shards.writing.store_selection import WriteSettings, choose_stores
from dataplane.transport.base import ShardTransport


async def write_content(
    transport: ShardTransport,
    blob: BlobRecord,
    segments: AsyncIterable[bytes],
    settings: WriteSettings,
    *,
    is_new: bool = False,
) -> BlobRecord:
    """Write the segments with a profile that suits the available stores, and return the updated blob record.

    Raises `ShardFailure`, `StorageFull`, `QuorumNotReached` or any error from `segments` unless all shards become
    durable, and `ObjectDamaged` if `segments` ends early. The durable shards are then removed if `is_new` says that no
    row can refer to them.
    """
    topology, stripe = await choose_stores(
        transport, blob.size, settings, blob.wanted_profile, storage_class=blob.storage_class
    )
    profile, chosen = stripe.profile, stripe.place(blob.id.bytes, topology)
    new = replace(blob, profile=profile, stores=tuple(store.number for store in chosen))
    codec = codec_for(profile)
    writer = ShardSetWriter(transport, new, dict(enumerate(new.stores)), replacing=not is_new)
    try:
        segment = 0
        async for coded in segments:
            await writer.append(segment, dict(enumerate(codec.encode(coded))))
            writer.require_all()
            segment += 1
        if segment != writer.stripes.segments:
            raise ObjectDamaged(str(blob.id), 0, profile.k)
        if segment == 0:
            await writer.publish_empty()
            writer.require_all()
    except BaseException:
        await writer.discard()
        raise
    return new
