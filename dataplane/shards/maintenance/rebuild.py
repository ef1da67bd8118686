"""Rebuilds shards from any k verified fragments, with only one batch of segments in memory at a time.

A shard's content is deterministic, so overwriting it is always safe. The existing file remains until the new one is
complete and durable. The caller must verify the result.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from dataplane.contracts.storage import BlobRecord
from dataplane.erasure.codec import codec_for
from dataplane.erasure.frames import ShardHeader, frame_head, pack_header, shard_seed
from dataplane.erasure.stripes import StripeLayout
from dataplane.shards.maintenance.inspect import ThrottleCallback
from dataplane.shards.reading.coded_segments import BACKGROUND_TIMEOUTS
from dataplane.shards.reading.fragments import (
    FragmentReader,
    OnDamage,
    TooFewFragmentsError,
    batch_segments,
)
from dataplane.transport.base import Buffer, ShardFailure, ShardTransport, WriteGroup


@dataclass(slots=True)
class RebuildResult:
    """The outcome of rebuilding shards."""

    failures: dict[int, ShardFailure] = field(default_factory=dict)
    """The shards that could not be written, by index. All others are durable under their final names."""
    bytes_read: int = 0
    bytes_written: int = 0


async def rebuild_shards(
    transport: ShardTransport,
    blob: BlobRecord,
    targets: Mapping[int, int],
    *,
    bad: Collection[int] = (),
    pace: ThrottleCallback | None = None,
    on_damage: OnDamage | None = None,
) -> RebuildResult:
    """Rebuild the shards `targets` (index -> store number) from the shards on `blob.stores`.

    `bad` shards are read last, and only their intact frames are used. `pace` is awaited with the bytes of each segment,
    and `on_damage` is called for other shards that prove missing or corrupt.

    Raises `TooFewFragmentsError` if a segment cannot be recovered, in which case nothing has changed.
    """
    writer = ShardSetWriter(transport, blob, targets, replacing=True)
    fragments = FragmentReader(transport, blob, timeouts=BACKGROUND_TIMEOUTS, suspect=bad, on_damage=on_damage)
    codec = codec_for(blob.profile)
    stripes = writer.stripes
    try:
        for segment in range(stripes.segments):
            if pace is not None:
                await pace(stripes.frame_bytes(segment) * (blob.profile.k + len(writer.groups)))
            good = await fragments.take_next(segment)
            writer.rebuilt.bytes_read += stripes.frame_bytes(segment) * len(good)
            wanted = writer.left()
            coded = codec.reconstruct(good, stripes.coded_bytes(segment), wanted)
            del good
            await writer.append(segment, dict(zip(wanted, coded, strict=True)))
            if not writer.groups:
                break
        if stripes.segments == 0:
            await writer.publish_empty()
    except BaseException:
        await writer.discard()
        raise
    finally:
        await fragments.close()
    return writer.rebuilt


class ShardSetWriter:
    """Writes the shards `targets` of a blob, and drops those that fail.

    With `replacing`, the shards may already exist, and each old file remains until the new one is complete.
    """

    def __init__(
        self, transport: ShardTransport, blob: BlobRecord, targets: Mapping[int, int], *, replacing: bool
    ) -> None:
        self.stripes = StripeLayout.of(blob)
        self.rebuilt = RebuildResult()
        self.groups: list[WriteGroup] = transport.write_groups(
            blob.shards_id, targets, self.stripes.shard_bytes, replacing=replacing
        )
        self._blob = blob
        self._seeds = {index: shard_seed(blob.shards_id, index) for index in targets}
        self._frames: dict[int, list[Buffer]] = {}

    def left(self) -> list[int]:
        return [index for group in self.groups for index in group.indexes if index not in self.rebuilt.failures]

    async def append(self, segment: int, fragments: Mapping[int, bytes | memoryview]) -> None:
        """Add the fragments of the next segment. They are written when a batch is full or the blob ends."""
        for index, fragment in fragments.items():
            self._frames.setdefault(index, []).extend((frame_head(self._seeds[index], segment, fragment), fragment))
        last = self.stripes.is_last(segment)
        if last or (segment + 1) % batch_segments(self._blob) == 0:
            frames, self._frames = self._frames, {}
            await self._send(frames, self._headers() if last else None)
        self.rebuilt.bytes_written += sum(len(fragments[index]) for index in self.left())

    async def publish_empty(self) -> None:
        await self._send({}, self._headers())

    def require_all(self) -> None:
        """Raise the first `ShardFailure` if any shard has failed."""
        for failure in self.rebuilt.failures.values():
            raise failure

    async def discard(self) -> None:
        for group in self.groups:
            await group.discard()

    def _headers(self) -> dict[int, bytes]:
        return {index: pack_header(ShardHeader(self._blob.shards_id, index, self.stripes)) for index in self._seeds}

    async def _send(self, frames: Mapping[int, Sequence[Buffer]], headers: Mapping[int, bytes] | None) -> None:
        for group in self.groups:
            self.rebuilt.failures.update(await group.append(frames, headers))
        self.groups = [group for group in self.groups if not self.rebuilt.failures.keys() >= set(group.indexes)]


__all__ = ["RebuildResult", "ShardSetWriter", "TooFewFragmentsError", "rebuild_shards"]
