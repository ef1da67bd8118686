"""Rebuilds shards of many small blobs together, with one request per node for each step.

For a small blob, messages, thread handoffs and syncs cost far more than the data.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from dataplane.contracts.storage import BlobRecord
from dataplane.erasure.codec import codec_for
from dataplane.erasure.frames import BadFrame, ShardHeader, frame_head, open_frame, pack_header, shard_seed
from dataplane.erasure.stripes import SHARD_HEADER_BYTES, StripeLayout
from dataplane.transport.base import BatchTransport, ShardFailure, ShardName


@dataclass(frozen=True, slots=True)
class SmallRebuild:
    """The shards to rebuild for a blob that has exactly one segment."""

    blob: BlobRecord
    sources: Sequence[int]
    """The indexes of the k shards to read."""
    targets: Mapping[int, int]
    """The destination store numbers, by shard index."""

    @property
    def shard_bytes(self) -> int:
        return StripeLayout.of(self.blob).shard_bytes


async def rebuild_batch(transport: BatchTransport, rebuilds: Sequence[SmallRebuild]) -> list[SmallRebuild]:
    """Rebuild the shards, and return the rebuilds whose new files are all durable and have been read back."""
    requested: list[tuple[ShardName, int]] = []
    for each in rebuilds:
        blob, length = each.blob, each.shard_bytes
        requested += [((blob.shards_id, index, blob.stores[index]), length) for index in each.sources]
    sources = iter(await transport.read_files(requested))
    files: list[tuple[ShardName, bytes]] = []
    for each in rebuilds:
        files += _reconstruct(each, {index: next(sources) for index in each.sources})
        await asyncio.sleep(0)  # Gossip runs on the same event loop.
    del sources
    failures = await transport.write_files(files)
    stored = await transport.read_files([(name, len(content)) for name, content in files])
    verified = {
        name
        for (name, content), failure, found in zip(files, failures, stored, strict=True)
        if failure is None and not isinstance(found, ShardFailure) and bytes(found) == content
    }
    return [
        each for each in rebuilds if all((each.blob.shards_id, *target) in verified for target in each.targets.items())
    ]


def _reconstruct(
    rebuild: SmallRebuild, sources: Mapping[int, bytes | memoryview | ShardFailure]
) -> list[tuple[ShardName, bytes]]:
    """Return the names and contents of the new files, or nothing if a source is unreadable or corrupt."""
    shards_id, layout = rebuild.blob.shards_id, StripeLayout.of(rebuild.blob)
    fragments, fragment_bytes = {}, layout.fragment_bytes(0)
    for index, content in sources.items():
        if isinstance(content, ShardFailure):
            return []
        try:
            frame = memoryview(content)[SHARD_HEADER_BYTES:]
            fragments[index] = open_frame(shard_seed(shards_id, index), 0, frame, fragment_bytes)
        except BadFrame:
            return []
    rebuilt = codec_for(layout.profile).reconstruct(fragments, layout.coded_bytes(0), list(rebuild.targets))
    files = []
    for (index, store), fragment in zip(rebuild.targets.items(), rebuilt, strict=True):
        header = pack_header(ShardHeader(shards_id, index, layout))
        files.append(
            ((shards_id, index, store), header + frame_head(shard_seed(shards_id, index), 0, fragment) + fragment)
        )
    return files
