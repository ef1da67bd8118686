"""Computes one lost shard from partial results of the nodes that hold the others.

At 8+4 on three nodes, a peer then sends the size of one shard instead of four. This is only a fast path. It ends at
the first failure, and `rebuild.py` continues with a reader that can switch between sources.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Collection

from dataplane.contracts.storage import BlobRecord, RepairReason
from dataplane.erasure.codec import add_partials
from dataplane.erasure.stripes import StripeLayout
from dataplane.shards.maintenance.inspect import ThrottleCallback
from dataplane.shards.reading.coded_segments import BACKGROUND_TIMEOUTS
from dataplane.shards.reading.fragments import BATCH_BYTES, OnDamage, batch_segments
from dataplane.transport.base import PartialRequest, ShardFailures, ShardMissing, ShardTransport, ShardUnreadable

_BATCHES_PER_REQUEST = 4


async def read_lost_shard(
    transport: ShardTransport,
    blob: BlobRecord,
    target: int,
    bad: Collection[int],
    *,
    pace: ThrottleCallback | None,
    on_damage: OnDamage | None,
) -> AsyncGenerator[memoryview, None]:
    """Yield the fragments of shard `target` in order. The iterator may end before any batch, including the first."""
    if not (nodes := _choose_sources(transport, blob, {*bad, target})):
        return
    stripes, sources = StripeLayout.of(blob), [index for stores in nodes for index in stores]
    step = _BATCHES_PER_REQUEST * batch_segments(blob)
    for start in range(0, stripes.segments, step):
        segments = range(start, min(start + step, stripes.segments))
        if pace is not None:
            await pace(stripes.frames_extent(segments)[1] * (len(sources) + 1))
        requests = [PartialRequest(blob.shards_id, stripes, stores, sources, target, segments) for stores in nodes]
        try:
            async with asyncio.timeout(BACKGROUND_TIMEOUTS.hedge_seconds):
                results = await asyncio.gather(*map(transport.read_partial, requests))
        except TimeoutError:
            return
        partials = [result for result in results if not isinstance(result, dict)]
        if len(partials) < len(nodes):
            for result in results:
                if isinstance(result, dict) and on_damage is not None:
                    _report_damage(blob, result, on_damage)
            return
        for parts in zip(*partials, strict=True):
            yield add_partials(parts)


def _report_damage(blob: BlobRecord, failures: ShardFailures, on_damage: OnDamage) -> None:
    for index, failure in failures.items():
        if isinstance(failure, ShardMissing | ShardUnreadable):
            on_damage(blob, index, RepairReason.MISSING if isinstance(failure, ShardMissing) else RepairReason.CORRUPT)


def _choose_sources(transport: ShardTransport, blob: BlobRecord, bad: Collection[int]) -> list[dict[int, int]]:
    """Return k sources on few nodes, as index -> store number by node, or nothing if that would save no traffic."""
    if transport.policy.has_old_nodes or blob.segment_bytes > BATCH_BYTES:
        return []
    stores = {index: number for index, number in enumerate(blob.stores) if index not in bad}
    local: list[int] = []
    peers = []
    for group in transport.read_groups(blob.shards_id, stores):
        if group.near and not group.suspect:
            local += group.indexes
        elif not group.suspect:
            peers.append(group.indexes)
        group.close()
    nodes, needed, saved = [], blob.profile.k, 0
    for indexes in [local, *sorted(peers, key=len, reverse=True)]:
        if chosen := indexes[:needed]:
            nodes.append({index: stores[index] for index in chosen})
            needed -= len(chosen)
            saved += 0 if indexes is local else len(chosen) - 1
    return nodes if saved and not needed else []
