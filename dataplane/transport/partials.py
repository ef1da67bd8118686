"""Computes what this node's shards contribute to a lost shard, so that only one result crosses the network."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from dataplane.erasure.codec import codec_for
from dataplane.erasure.frames import BadFrame, open_frame, shard_seed
from dataplane.telemetry import metrics
from dataplane.transport.base import (
    PartialRequest,
    PartialResult,
    ReadGroup,
    ShardFailure,
    ShardUnreadable,
    StoreFailed,
)

PARTIAL_READ_BYTES = 5 << 20
"""The amount that is read from all drives at a time, unless the frames of a single segment are larger."""


async def compute_partial(groups: Sequence[ReadGroup], request: PartialRequest) -> PartialResult:
    """Return the partial fragment of each segment, or the first failure of a source."""
    if unknown := request.stores.keys() - {index for group in groups for index in group.indexes}:
        return {index: StoreFailed(f"store {request.stores[index]} is not on this node") for index in unknown}
    step = max(1, PARTIAL_READ_BYTES // (len(request.stores) * request.stripes.full_frame_bytes))
    partials: list[memoryview] = []
    for start in range(0, len(request.segments), step):
        found = await _compute_step(groups, request, request.segments[start : start + step])
        if isinstance(found, dict):
            return found
        partials += found
    return partials


async def _compute_step(groups: Sequence[ReadGroup], request: PartialRequest, segments: range) -> PartialResult:
    stripes, codec = request.stripes, codec_for(request.stripes.profile)
    extent = stripes.frames_extent(segments)
    shards = []
    for results in await asyncio.gather(*(group.read(group.indexes, [extent]) for group in groups)):
        for index, found in results.items():
            if isinstance(found, ShardFailure):
                return {index: found}
            shards.append((index, shard_seed(request.blob_id, index), memoryview(found[0])))
    partials, frame_bytes = [], stripes.full_frame_bytes
    for position, segment in enumerate(segments):
        frame, size = slice(position * frame_bytes, (position + 1) * frame_bytes), stripes.fragment_bytes(segment)
        fragments = {}
        for index, seed, data in shards:
            try:
                fragments[index] = open_frame(seed, segment, data[frame], size)
            except BadFrame as error:
                return {index: ShardUnreadable(str(error))}
        partials.append(codec.partial(fragments, stripes.coded_bytes(segment), request.sources, request.target))
    metrics.SHARD_FRAMES_GOOD.inc(len(shards) * len(segments))
    return partials
