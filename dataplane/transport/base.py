"""The interfaces through which the engine accesses shards on local and remote stores.

A transport groups the shards of a blob that share a drive or a peer, and one call performs the same step for the whole
group. Results are per shard, so one failure never hides another shard's outcome. Failures are returned as values
instead of raised, because a failed shard is normal.

`StoreFiles` and its related protocols are the blocking interface to one store directory, for use in worker threads.
`dataplane.shards.store.files` implements them and is passed in from the layer above.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol
from uuid import UUID

from dataplane.contracts.packs import MAX_HEADROOM_BYTES
from dataplane.contracts.storage import StoreCondition, StoreRecord
from dataplane.placement.policy import StripePolicy

Buffer = bytes | bytearray | memoryview

Extent = tuple[int, int]
"""A range of a shard file, as (offset, length) in bytes."""

ShardName = tuple[UUID, int, int]
"""The address of a shard, as (blob id, shard index, store number)."""


class ShardFailure(Exception):
    """A shard could not be read or written. The message gives the cause and the location."""

    affects_node = False
    """Whether the node's other stores would fail in the same way."""
    is_timeout = False
    """Whether the drive or peer only took too long, which says nothing about the shard."""


class ShardMissing(ShardFailure):
    """The store is available, but the shard does not exist."""


class ShardUnreadable(ShardFailure):
    """The shard is corrupt or truncated, or the drive cannot read it."""


class StoreFailed(ShardFailure):
    """The store is missing or read-only, had an I/O error, or did not respond in time."""


class StoreTimedOut(StoreFailed):
    """The store's drive did not respond in time, or has too many jobs waiting."""

    is_timeout = True


class StoreFull(ShardFailure):
    """The store has too little free space for the write."""


@dataclass(frozen=True, slots=True)
class StoreSpace:
    total_bytes: int
    free_bytes: int
    """The free space that is available for shards."""
    kept_bytes: int = 0
    """The additional free space that is reserved and unavailable for shards."""
    device: int = 0
    """The local device number of the file system, or 0 if unknown. Stores on one device share this space."""
    free_inodes: int | None = None
    """The inodes that new objects can still use, or None if unlimited. Too few of them reduce the free bytes."""


def usable_bytes(space: StoreSpace | StoreCondition, *, keep_headroom: bool) -> int:
    """Return the free space for a write.

    New data keeps a headroom, because compaction and metadata snapshots must write before they can free any space.
    """
    return space.free_bytes - (min(space.total_bytes // 100, MAX_HEADROOM_BYTES) if keep_headroom else 0)


class StoreReadOnly(StoreFailed):
    """The store is present and readable, but cannot be written. `space` reports no free bytes."""

    def __init__(self, message: str, total_bytes: int, device: int = 0) -> None:
        super().__init__(message)
        self.space = StoreSpace(total_bytes, 0, device=device)


def known_spaces(found: Mapping[int, StoreSpace | ShardFailure]) -> dict[int, StoreSpace]:
    """Return the space of all stores that are present, including read-only ones, whose shards are still read."""
    spaces = {number: space for number, space in found.items() if isinstance(space, StoreSpace)}
    return spaces | {number: why.space for number, why in found.items() if isinstance(why, StoreReadOnly)}


def write_refusal(
    spaces: Mapping[int, StoreSpace | ShardFailure], number: int, expected_bytes: int
) -> ShardFailure | None:
    """Return why a local store cannot take a shard, or None. The sender's view of its space may be stale."""
    space = spaces.get(number) or StoreFailed(f"store {number} is not on this node")
    if isinstance(space, ShardFailure):
        return space
    if space.free_bytes < expected_bytes:
        return StoreFull(f"store {number}: no room for a shard of {expected_bytes} bytes")
    return None


class PendingShard(Protocol):
    """A shard that is being written under a temporary name. It is not thread-safe."""

    def append(self, buffers: Sequence[Buffer]) -> None: ...

    def publish(self, header: bytes, buffers: Sequence[Buffer] = ()) -> None:
        """Append the last buffers, write the header and make the shard durable under its final name."""
        ...

    def discard(self) -> None:
        """Remove the shard, even if it was published. This never raises."""
        ...

    def abandon(self) -> None:
        """Remove the shard unless it was published. This never raises."""
        ...


class OpenShard(Protocol):
    """A shard that is open for reading. It is thread-safe until it is closed."""

    def read(self, extents: Sequence[Extent]) -> list[bytes]: ...

    def size(self) -> int: ...

    def fileno(self) -> int: ...

    def close(self) -> None: ...


BatchPublisher = Callable[
    [Mapping[int, PendingShard], Mapping[int, bytes], Mapping[int, Sequence[Buffer]]], dict[int, ShardFailure] | None
]
"""A function that finishes and publishes several shards of one drive in a single call.

It takes the shards, headers and buffers by index, and returns the failures. If it cannot be used, it publishes nothing
and returns None.
"""


class StoreFiles(Protocol):
    """One store directory of this node. Its methods may block, and report every failure as a `ShardFailure`."""

    @property
    def number(self) -> int: ...

    def device(self) -> int:
        """Return the device number that identifies the drive. Stores on one device share their threads."""
        ...

    def space(self) -> StoreSpace: ...

    def require_space(self, needed_bytes: int) -> None:
        """Raise `StoreFull` if `needed_bytes` would use up the reserve. It can also raise OSError."""
        ...

    def create(
        self, blob_id: UUID, index: int, expected_bytes: int, *, replacing: bool = False, whole: bool = False
    ) -> PendingShard:
        """Start writing a shard.

        With `replacing`, discarding it leaves the file at the final name in place. `whole` means that all data will be
        passed to `publish`.
        """
        ...

    def together(self) -> BatchPublisher | None:
        """Return the function that publishes shards of all stores on this drive in one call, or None if unavailable."""
        ...

    def open(self, blob_id: UUID, index: int) -> OpenShard:
        """Open a shard for reading. `ShardMissing` is raised only if the store itself is present."""
        ...

    @property
    def temporary_directory(self) -> Path: ...

    def path_of(self, blob_id: UUID, index: int) -> str:
        """Return the path of a shard's file, whether or not it exists. This never blocks."""
        ...

    def cached(self, blob_id: UUID, index: int, extents: Sequence[Extent]) -> bytes | None:
        """Return the joined extents of a shard if all are in the page cache, or None. This never blocks or raises."""
        ...

    def open_cached(self, blob_id: UUID, index: int, extents: Sequence[Extent]) -> OpenShard | None:
        """Open a shard if the extents are in the page cache, or return None. This never blocks or raises."""
        ...

    def length(self, blob_id: UUID, index: int) -> int:
        """Return the size of a shard's file in bytes. `ShardMissing` is raised only if the store itself is present."""
        ...

    def delete(self, shards: Sequence[tuple[UUID, int]]) -> list[ShardFailure | None]:
        """Durably delete shards, given as (blob id, index), and return the failure of each or None."""
        ...


ShardFailures = Mapping[int, ShardFailure]
"""The failures of an operation, by shard index."""


class WriteGroup(Protocol):
    """The shards of one blob that are being written to the same drive or peer."""

    @property
    def indexes(self) -> Sequence[int]: ...

    @property
    def progressed_at(self) -> float:
        """The `time.monotonic` at which an operation of the group last advanced over the network, or 0."""
        ...

    @property
    def network(self) -> PathQuality | None:
        """The path to the peer, or None for a local drive or an unknown peer."""
        ...

    @property
    def is_queued(self) -> bool:
        """Whether the running `append` waits for room on the network. If it is discarded now, it publishes nothing."""
        ...

    async def append(
        self, frames: Mapping[int, Sequence[Buffer]], headers: Mapping[int, bytes] | None = None
    ) -> ShardFailures:
        """Append one frame to each shard and return the failures. With `headers`, also publish the shards.

        A shard that has failed is discarded, and its later frames are ignored. A failure after the first call may be
        returned by a later call, at the latest by the one that publishes.
        """
        ...

    async def discard(self) -> None:
        """Remove all shards of the group, including published ones. This is idempotent and survives cancellation."""
        ...


ShardReadResult = Sequence[bytes | memoryview] | ShardFailure
"""The result of reading a shard: the data of each extent, or a failure."""


class PathQuality(Protocol):
    """What recent traffic has shown about the network path to a peer."""

    @property
    def round_trip_seconds(self) -> float: ...

    @property
    def read_bytes_per_second(self) -> float:
        """The rate at which the peer's data arrives, or infinity if it is unknown."""
        ...

    @property
    def write_bytes_per_second(self) -> float:
        """The rate at which data reaches the peer, or infinity if it is unknown."""
        ...

    @property
    def read_ahead_bytes(self) -> int:
        """The amount to request in advance to keep the path full, or 0 if its delay is negligible."""
        ...

    @property
    def is_narrow(self) -> bool:
        """Whether bandwidth is scarcer than the CPU time for decoding."""
        ...

    @property
    def is_congested(self) -> bool:
        """Whether the path delivers data, but is full."""
        ...


class ReadGroup(Protocol):
    """The shards of one blob on the same drive or peer. They are opened on the first read."""

    @property
    def indexes(self) -> Sequence[int]: ...

    @property
    def progressed_at(self) -> float:
        """The `time.monotonic` at which an operation of the group last advanced over the network, or 0."""
        ...

    @property
    def near(self) -> bool:
        """Whether the shards are on a local drive, which makes them the cheapest to read."""
        ...

    @property
    def network(self) -> PathQuality | None:
        """The path to the peer, or None for a local drive or an unknown peer."""
        ...

    @property
    def suspect(self) -> bool:
        """Whether the drive or peer has been unresponsive recently, so that other groups should be tried first."""
        ...

    @property
    def latency_seconds(self) -> float:
        """The recent response time of the drive or peer, or 0 if it is unknown."""
        ...

    async def read(
        self, indexes: Sequence[int], extents: Sequence[Extent], *, signed: bool = True
    ) -> Mapping[int, ShardReadResult]:
        """Read the same extents of several shards.

        Unless `signed` is set, a peer may send the data without a MAC, and the caller must authenticate it.
        """
        ...

    def close(self) -> None: ...


class ShardTransport(Protocol):
    """Reads, writes and deletes shards on a set of stores, which are addressed by number."""

    policy: StripePolicy
    """The region's rules for placing shards on these stores. It is replaced whenever the stores change."""

    @property
    def impaired_nodes(self) -> frozenset[str]:
        """The nodes whose stores are writable, but only slowly or unreliably."""
        ...

    @property
    def spans_nodes(self) -> bool:
        """Whether several nodes have active stores, whether or not they are available now."""
        ...

    async def writable(
        self, needed_bytes: int, *, fresh: bool = False, keep_headroom: bool = False
    ) -> list[StoreRecord]:
        """Return the available stores that have space for a shard of `needed_bytes`.

        The result may be briefly cached unless `fresh` is set. For `keep_headroom`, see `usable_bytes`.
        """
        ...

    def write_groups(
        self, blob_id: UUID, stores: Mapping[int, int], expected_bytes: int, *, replacing: bool = False
    ) -> list[WriteGroup]:
        """Start writing the shards `stores` (index -> store number), grouped by drive or peer.

        With `replacing`, discarding them leaves the files at their final names in place.
        """
        ...

    def read_groups(self, blob_id: UUID, stores: Mapping[int, int]) -> list[ReadGroup]:
        """Group the shards `stores` (index -> store number), cheapest first. Unknown stores fail when they are read."""
        ...

    async def lengths(self, names: Sequence[ShardName]) -> list[int | ShardFailure]:
        """Return the size of each shard's file, or its failure, in order.

        The failure distinguishes a missing shard from an unavailable store.
        """
        ...

    async def delete(self, blob_id: UUID, stores: Mapping[int, int]) -> ShardFailures:
        """Delete shards of one blob like `delete_shards`, and return the failures."""
        ...

    async def delete_shards(self, names: Sequence[ShardName]) -> list[ShardFailure | None]:
        """Durably delete shards, and return the failure of each or None. Those that do not exist count as deleted."""
        ...


async def delete_by_index(transport: ShardTransport, blob_id: UUID, stores: Mapping[int, int]) -> ShardFailures:
    """Implement `ShardTransport.delete`."""
    found = await transport.delete_shards([(blob_id, index, number) for index, number in stores.items()])
    return {index: failure for index, failure in zip(stores, found, strict=True) if failure is not None}


class BatchTransport(ShardTransport, Protocol):
    """A transport that also handles whole shard files of many blobs at once. They must fit in one message."""

    async def read_files(self, files: Sequence[tuple[ShardName, int]]) -> list[bytes | memoryview | ShardFailure]:
        """Return the content of each file, which is given with its length, or its failure."""
        ...

    async def write_files(self, files: Sequence[tuple[ShardName, Buffer]]) -> list[ShardFailure | None]:
        """Durably create or replace each file, and return its failure or None."""
        ...
