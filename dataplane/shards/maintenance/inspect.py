"""Verifies a shard's presence, length, header and frame checksums.

The shard is read sequentially in pieces of 1 to 4 MiB, which bounds memory use and leaves the drive's threads free for
requests.
"""

from __future__ import annotations

import enum
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Protocol

from dataplane.contracts.storage import BlobRecord
from dataplane.erasure.frames import BadFrame, ShardHeader, open_frame, shard_seed, unpack_header
from dataplane.erasure.stripes import SHARD_HEADER_BYTES, StripeLayout
from dataplane.transport.base import (
    Extent,
    ReadGroup,
    ShardFailure,
    ShardMissing,
    ShardTransport,
    ShardUnreadable,
    StoreFailed,
)

PIECE_BYTES = 1 << 20
"""The size of one read. It is exceeded only if a single frame is larger."""
TRANSPORT_PIECE_BYTES = 4 << 20
"""The size of one read through the transport, where each piece may cost a message to another node."""

ThrottleCallback = Callable[[int], Awaitable[None]]
"""A rate-limiting callback, which is awaited with the number of bytes before they are read."""


class ShardState(enum.StrEnum):
    GOOD = "good"
    MISSING = "missing"
    """The store is available, but the file does not exist."""
    CORRUPT = "corrupt"
    """The file exists, but has the wrong content or cannot be read from the drive."""
    UNREACHABLE = "unreachable"
    """The store is unavailable, so the state of the shard is unknown."""


@dataclass(frozen=True, slots=True)
class ShardFinding:
    state: ShardState
    bytes_read: int = 0
    detail: str = ""
    """A description of the problem, or "" for an intact shard."""


class ShardSource(Protocol):
    """Read access to one local or remote shard file. Both methods raise `ShardFailure`."""

    async def length(self) -> int: ...

    async def read(self, extents: Sequence[Extent]) -> Sequence[bytes | memoryview]: ...


async def inspect_shard(
    transport: ShardTransport, blob: BlobRecord, index: int, *, full: bool, pace: ThrottleCallback | None = None
) -> ShardFinding:
    """Check the length and header of shard `index` on its recorded store and, if `full` is set, every frame."""
    source = _TransportSource(transport, blob, index)
    try:
        return await inspect_source(source, blob, index, full=full, pace=pace, piece_bytes=TRANSPORT_PIECE_BYTES)
    finally:
        source.close()


async def inspect_source(
    source: ShardSource,
    blob: BlobRecord,
    index: int,
    *,
    full: bool,
    pace: ThrottleCallback | None = None,
    piece_bytes: int = PIECE_BYTES,
) -> ShardFinding:
    """Check a shard like `inspect_shard`, but read it from `source`."""
    stripes = StripeLayout.of(blob)
    bytes_read = 0
    try:
        length = await source.length()
        if length != stripes.shard_bytes:
            raise BadFrame(f"the file has {length} bytes, not {stripes.shard_bytes}")
        for piece in _pieces(stripes, piece_bytes) if full else [_Piece((0, SHARD_HEADER_BYTES), range(0))]:
            if pace is not None:
                await pace(piece.extent[1])
            [data] = await source.read([piece.extent])
            bytes_read += len(data)
            _verify(piece, data, blob, index, stripes)
    except ShardFailure as failure:
        return ShardFinding(failure_state(failure), bytes_read, str(failure))
    except BadFrame as error:
        return ShardFinding(ShardState.CORRUPT, bytes_read, str(error))
    return ShardFinding(ShardState.GOOD, bytes_read)


def failure_state(failure: ShardFailure) -> ShardState:
    """Return the shard state that a read failure indicates."""
    if isinstance(failure, ShardMissing):
        return ShardState.MISSING
    return ShardState.CORRUPT if isinstance(failure, ShardUnreadable) else ShardState.UNREACHABLE


def length_state(found: int | ShardFailure, expected_bytes: int) -> ShardState:
    """Return the shard state that a result of `ShardTransport.lengths` indicates."""
    if isinstance(found, ShardFailure):
        return failure_state(found)
    return ShardState.GOOD if found == expected_bytes else ShardState.CORRUPT


@dataclass(frozen=True, slots=True)
class _Piece:
    """An extent of a shard file and the frames in it. The first extent includes the header."""

    extent: Extent
    segments: range


def _pieces(stripes: StripeLayout, piece_bytes: int) -> Iterator[_Piece]:
    step = max(1, piece_bytes // stripes.full_frame_bytes)
    start = 0
    for first in range(0, stripes.segments, step):
        segments = range(first, min(first + step, stripes.segments))
        stop = stripes.frame_offset(segments[-1]) + stripes.frame_bytes(segments[-1])
        yield _Piece((start, stop - start), segments)
        start = stop
    if start == 0:
        yield _Piece((0, SHARD_HEADER_BYTES), range(0))


def _verify(piece: _Piece, data: bytes | memoryview, blob: BlobRecord, index: int, stripes: StripeLayout) -> None:
    """Verify the header and frames in a piece of a shard. Raises `BadFrame`."""
    start, _ = piece.extent
    if start == 0:
        header = unpack_header(data[:SHARD_HEADER_BYTES])
        if header != ShardHeader(blob.shards_id, index, stripes):
            raise BadFrame(f"the file says it is shard {header.index} of blob {header.blob_id}, or of other sizes")
    seed = shard_seed(blob.shards_id, index)
    view = memoryview(data)
    for segment in piece.segments:
        offset = stripes.frame_offset(segment) - start
        frame = view[offset : offset + stripes.frame_bytes(segment)]
        open_frame(seed, segment, frame, stripes.fragment_bytes(segment))


class _TransportSource:
    """A `ShardSource` that reads through the shard transport."""

    def __init__(self, transport: ShardTransport, blob: BlobRecord, index: int) -> None:
        self._transport = transport
        self._blob = blob
        self._index = index
        self._group: ReadGroup | None = None

    async def length(self) -> int:
        [found] = await self._transport.lengths([(self._blob.shards_id, self._index, self._blob.stores[self._index])])
        if isinstance(found, ShardFailure):
            raise found
        return found

    async def read(self, extents: Sequence[Extent]) -> Sequence[bytes | memoryview]:
        if self._group is None:
            number = self._blob.stores[self._index]
            groups = self._transport.read_groups(self._blob.shards_id, {self._index: number})
            if not groups:
                raise StoreFailed(f"store {number} is not known to this node")
            self._group = groups[0]
        found = (await self._group.read([self._index], extents))[self._index]
        if isinstance(found, ShardFailure):
            raise found
        return found

    def close(self) -> None:
        if self._group is not None:
            self._group.close()
