"""Places, writes, checks and deletes the shards of snapshots through the shard transport."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from anvil_durability.backup.targets.base import BackupFailed
from anvil_durability.snapshots.layout import DESCRIPTOR_PIECE, PIECE_BYTES, SnapshotLayout
from dataplane.contracts.storage import BlobRecord, ErasureProfile
from dataplane.erasure.codec import codec_for
from dataplane.placement.stripe import Topology
from dataplane.shards.maintenance.inspect import ShardState, inspect_shard
from dataplane.shards.maintenance.rebuild import ShardSetWriter
from dataplane.shards.snapshot_ids import piece_id
from dataplane.transport.base import ShardFailure, ShardTransport

_CONCURRENT_COPIES = 16


class SnapshotWriteFailed(BackupFailed):
    """Some stores failed to write their shards. Another attempt may succeed without them."""

    def __init__(self, failures: Mapping[int, ShardFailure]) -> None:
        super().__init__("; ".join(str(failure) for failure in failures.values()))
        self.stores = frozenset(failures)


async def place_snapshot(
    transport: ShardTransport,
    prefix: str,
    *,
    expected_bytes: int,
    floor: ErasureProfile | None,
    avoided: Collection[int],
) -> SnapshotLayout:
    """Choose the profile and the stores as for an object of the expected size. Raise `BackupFailed` if none fit."""
    live = [store for store in await transport.writable(0) if store.number not in avoided]
    stripes = list(transport.policy.equally_safe_stripes(Topology(live), floor=floor, at_any_cost=True))
    for stripe in stripes:
        profile = stripe.profile
        needed_bytes = max(expected_bytes, PIECE_BYTES) // profile.k
        with_space = Topology(
            [store for store in await transport.writable(needed_bytes) if store.number not in avoided]
        )
        if stripe.fits(with_space):
            stores = tuple(store.number for store in stripe.place(prefix.encode(), with_space))
            copies = tuple(sorted({*stores, *(store.number for store in live)}))
            return SnapshotLayout(prefix, profile.k, profile.m, stores, copies)
    if stripes:
        raise BackupFailed(f"too few stores have room for a snapshot of about {expected_bytes:,} bytes: add drives")
    raise BackupFailed(
        f"{len(live)} stores are writable, which is too few for MIN_PROFILE ({floor or '1+0'}): bring stores back"
    )


async def write_blob(transport: ShardTransport, blob: BlobRecord, data: bytes) -> None:
    """Make all shards of a piece durable. Raise `SnapshotWriteFailed` if one of them is not."""
    codec = codec_for(blob.profile)
    writer = ShardSetWriter(transport, blob, dict(enumerate(blob.stores)), replacing=False)
    try:
        for segment, start in enumerate(range(0, len(data), blob.segment_bytes)):
            await writer.append(segment, dict(enumerate(codec.encode(data[start : start + blob.segment_bytes]))))
            if failures := writer.rebuilt.failures:
                raise SnapshotWriteFailed({blob.stores[index]: failure for index, failure in failures.items()})
    except BaseException:
        await writer.discard()
        raise


async def write_descriptor(transport: ShardTransport, layout: SnapshotLayout, data: bytes) -> SnapshotLayout:
    """Copy the descriptor to the stores, and return the layout with those that took it.

    Raise `SnapshotWriteFailed` if a store that holds pieces does not take it.
    """
    layout = replace(layout, descriptor_bytes=len(data))
    semaphore = asyncio.Semaphore(_CONCURRENT_COPIES)
    failures: dict[int, SnapshotWriteFailed] = {}

    async def copy_to(store: int) -> None:
        async with semaphore:
            try:
                await write_blob(transport, layout.descriptor(store), data)
            except SnapshotWriteFailed as failure:
                failures[store] = failure

    await asyncio.gather(*map(copy_to, layout.copies))
    for store in failures.keys() & set(layout.stores):
        raise failures[store]
    return replace(layout, copies=tuple(store for store in layout.copies if store not in failures))


async def find_damage(transport: ShardTransport, layout: SnapshotLayout, *, full: bool) -> str | None:
    """Describe the first shard that is missing, corrupt or unreachable, or return None.

    A full check reads every byte. Otherwise only the headers of the descriptors and of the first and last piece are
    read, which is enough to notice a lost or replaced store.
    """
    numbers: Sequence[int] = layout.piece_numbers
    if not full:
        numbers = sorted({numbers[0], numbers[-1]})
    for blob in [*map(layout.descriptor, layout.copies), *map(layout.piece, numbers)]:
        for index, store in enumerate(blob.stores):
            finding = await inspect_shard(transport, blob, index, full=full)
            if finding.state is not ShardState.GOOD:
                return f"a shard on store {store} is {finding.state}: {finding.detail}"
    return None


async def delete(transport: ShardTransport, layout: SnapshotLayout) -> SnapshotLayout | None:
    """Delete the files of a snapshot. Return None if all are gone, or else the layout of what may be left.

    The descriptors go first, so that a partly deleted snapshot is not offered for recovery.
    """
    descriptor = piece_id(layout.prefix, DESCRIPTOR_PIECE)
    copies = tuple([store for store in layout.copies if await transport.delete(descriptor, {0: store})])
    reachable = dict(enumerate(layout.stores))
    for number in layout.piece_numbers:
        for index in await transport.delete(piece_id(layout.prefix, number), reachable):
            del reachable[index]
    if len(reachable) < len(layout.stores):
        return replace(layout, copies=copies)
    return replace(layout, copies=copies, size=0) if copies else None
