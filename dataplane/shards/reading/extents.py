"""Reads single extents of data shards, for requests that need much less than a segment from every drive.

There is no hedging and no damage report here. If a shard is slow or unavailable, the caller reads whole segments.

A drive that is not known to be slow gets up to a second. Giving up sooner made busy drives read three times as much.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Sequence
from contextlib import closing
from functools import partial
from typing import Protocol

from dataplane.contracts.storage import BlobRecord
from dataplane.erasure.stripes import ShardExtent
from dataplane.shards.reading.hedging import is_much_faster
from dataplane.shards.reading.spans import LocalShardLocator
from dataplane.transport.base import ReadGroup, ShardFailure, ShardTransport
from dataplane.transport.progress import SilenceTimeout


class ShardAccess(Protocol):
    @property
    def transport(self) -> ShardTransport: ...

    @property
    def own_files(self) -> LocalShardLocator | None: ...


async def read_extents(
    shards: ShardAccess,
    blob: BlobRecord,
    extents: Sequence[ShardExtent],
    patience_seconds: float,
    *,
    signed: bool = True,
) -> list[bytes | memoryview] | None:
    """Return the unverified data of each extent, or None if a store fails or is silent for `patience_seconds`."""
    found = [_read_cached(shards.own_files, blob, extent) for extent in extents]
    if missing := [place for place, data in enumerate(found) if not data]:
        reads = [_read_extent(shards.transport, blob, extents[place], patience_seconds, signed) for place in missing]
        results = [await reads[0]] if len(reads) == 1 else await asyncio.gather(*reads)
        for place, data in zip(missing, results, strict=True):
            found[place] = data
    return found if all(found) else None


def _read_cached(own_files: LocalShardLocator | None, blob: BlobRecord, extent: ShardExtent) -> bytes | memoryview:
    """Return an extent from this node's page cache, or nothing."""
    shard, offset, length = extent
    found = own_files and own_files.cached(blob.shards_id, {shard: blob.stores[shard]}, [(offset, length)])
    return found[shard] if found else b""


async def _read_extent(
    transport: ShardTransport, blob: BlobRecord, extent: ShardExtent, patience_seconds: float, signed: bool
) -> bytes | memoryview:
    """Return an extent, or nothing if its store fails or is slow."""
    shard, offset, length = extent
    groups = transport.read_groups(blob.shards_id, {shard: blob.stores[shard]})
    if not groups:
        return b""
    with closing(groups[0]) as group:
        if group.suspect:
            return b""
        if group.latency_seconds > patience_seconds:
            # If all links are full, reading whole segments instead would add to their load.
            is_congested = group.network is not None and group.network.is_congested
            if not is_congested or _has_faster_shards(transport, blob, group):
                return b""
        try:
            async with SilenceTimeout(partial(_progressed_at, transport, blob, group), patience_seconds):
                found = (await group.read([shard], [(offset, length)], signed=signed))[shard]
        except TimeoutError:
            return b""
    return b"" if isinstance(found, ShardFailure) else found[0]


def _progressed_at(transport: ShardTransport, blob: BlobRecord, group: ReadGroup) -> float:
    """Return the time of the group's latest progress, or 0 if the group is not worth waiting for."""
    return 0.0 if _has_faster_shards(transport, blob, group) else group.progressed_at


def _has_faster_shards(transport: ShardTransport, blob: BlobRecord, current: ReadGroup) -> bool:
    """Return whether the blob can be decoded from local shards and those behind much faster links."""
    count = 0
    for group in transport.read_groups(blob.shards_id, dict(enumerate(blob.stores))):
        with closing(group):
            if is_much_faster(group, current, waited_seconds=math.inf):
                count += len(group.indexes)
    return count >= blob.profile.k
