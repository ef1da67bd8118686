"""Reads and writes shards on other nodes, grouped by blob and peer.

A small object takes one request and one response per peer. A larger one is written in steps (`streaming_write`).
`server` implements the other side. Every transport error is reported as a store failure.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from uuid import UUID

from dataplane.runtime.bulk import BULK_BYTES, bulk_turn
from dataplane.runtime.tracebacks import drop_tracebacks
from dataplane.telemetry import tracing
from dataplane.transport.base import (
    Buffer,
    Extent,
    ShardFailure,
    ShardFailures,
    ShardName,
    ShardReadResult,
    StoreFull,
    StoreTimedOut,
)
from dataplane.transport.peers.bulk_window import BulkMessage
from dataplane.transport.peers.link import Description, PeerFailed, PeerLink
from dataplane.transport.peers.messages import (
    ACCEPT_UNSIGNED,
    DELETE,
    LENGTHS,
    READ,
    READ_FILES,
    SENDFILE_BYTES,
    TIMED_OUT,
    WRITE,
    WRITE_FILES,
    PeerMessage,
    decode_failure,
    split_payload,
)
from dataplane.transport.peers.streaming_write import StreamingWrite

MAX_NAMES = 5000
"""The maximum number of shard names in one message."""
MAX_DELETED_NAMES = 128
"""The maximum number of shards that one message deletes. A hard drive needs a few seconds for them."""
MAX_STEP_BYTES = 48 << 20
"""The maximum size of the frames in one message. With the headers, it is within every release's payload limit."""
SOCKET_BUFFER_BYTES = 4 << 20
"""Linux's default limit for a send buffer, and so the most that one connection carries in a round trip."""
PARALLEL_WRITE_SECONDS = 0.01
"""The round-trip time from which that limit is below the rate of one upload."""
PARALLEL_WRITE_BYTES = 2 * SOCKET_BUFFER_BYTES
"""The data for one peer from which more connections save more time than their messages and slow starts cost."""


def split_by_connection(link: PeerLink, stores: Mapping[int, int], shard_bytes: int) -> list[Mapping[int, int]]:
    """Return the shards for each connection of a write. They share one unless its buffer would limit the rate."""
    is_large = shard_bytes * len(stores) > PARALLEL_WRITE_BYTES
    if is_large and link.network.round_trip_seconds >= PARALLEL_WRITE_SECONDS and not link.network.is_congested:
        return [{index: number} for index, number in stores.items()]
    return [stores]


class PeerWriteGroup:
    """Writes the shards of one blob to the stores of one peer."""

    def __init__(
        self, link: PeerLink, blob_id: UUID, stores: Mapping[int, int], expected_bytes: int, *, replacing: bool
    ) -> None:
        self._link = link
        self._blob_id = blob_id
        self._stores = stores
        self._first: Description = {
            "blob": str(blob_id),
            "shards": stores,
            "expected": expected_bytes,
            "replacing": replacing,
        }
        self._replacing = replacing
        self._remaining = set(stores)
        self._stream: StreamingWrite | None = None
        self._bulk: BulkMessage | None = None
        self._publishing: asyncio.Task[ShardFailures] | None = None
        self._discarded = False
        self.network = link.network

    @property
    def indexes(self) -> Sequence[int]:
        return tuple(self._stores)

    @property
    def progressed_at(self) -> float:
        current = self._stream or self._bulk
        return current.progressed_at if current else 0.0

    @property
    def is_queued(self) -> bool:
        return self._bulk is not None and not self._bulk.admitted_at

    async def append(
        self, frames: Mapping[int, Sequence[Buffer]], headers: Mapping[int, bytes] | None = None
    ) -> ShardFailures:
        if self._discarded or not self._remaining:
            return {}
        if headers is None:
            return await self._send(frames, {}, last=False)
        # This continues if the caller is canceled, because a discard must wait for the response.
        self._publishing = self._link.session.run_in_background(self._send(frames, headers, last=True))
        return await asyncio.shield(self._publishing)

    async def discard(self) -> None:
        if not self._discarded:
            self._discarded = True
            if self._publishing is not None and self.is_queued:
                self._publishing.cancel()
                self._publishing = None
            self._link.session.run_in_background(self._undo())

    async def _undo(self) -> None:
        if self._publishing is not None:
            await asyncio.wait([self._publishing])
        if self._stream is not None:
            self._stream.close()
        if self._publishing is not None and not self._replacing:
            await delete_on_peer(self._link, [(self._blob_id, index, store) for index, store in self._stores.items()])

    async def _send(
        self, frames: Mapping[int, Sequence[Buffer]], headers: Mapping[int, bytes], *, last: bool
    ) -> ShardFailures:
        """Send the frames in one step, or in several if the peer's shards together exceed the size of a message."""
        limit = MAX_STEP_BYTES // len(self._stores)
        longest = max(sum(map(len, frames.get(index, ()))) for index in self._stores)
        if longest * len(self._stores) >= BULK_BYTES:
            await bulk_turn()
        if longest <= limit:
            return await self._step(frames, headers, last=last)
        joined = {index: memoryview(b"".join(frames.get(index, ()))) for index in self._remaining}
        failures: dict[int, ShardFailure] = {}
        for start in range(0, longest, limit):
            publish = last and start + limit >= longest
            pieces = {index: [data[start : start + limit]] for index, data in joined.items()}
            failures |= await self._step(pieces, headers if publish else {}, last=publish)
            if not self._remaining:
                break
        return failures

    async def _step(
        self, frames: Mapping[int, Sequence[Buffer]], headers: Mapping[int, bytes], *, last: bool
    ) -> ShardFailures:
        parts = []
        payload: list[Buffer] = []
        for index in self._remaining:
            header, frame = headers.get(index, b""), frames.get(index, ())
            parts.append((index, len(header), sum(map(len, frame))))
            payload += [header, *frame] if header else frame  # A single buffer is cheaper to sign.
        first, self._first = self._first, {}
        self._bulk = self.network.bulk_message(sum(map(len, payload)))
        try:
            with tracing.tracer.step("ask to write shards", peer=self._link.peer.node_id):
                description = {**first, **tracing.tracer.parent(), "parts": parts, "last": last}
                if last and self._stream is None:
                    replies = [await self._link.request(WRITE, description, payload, self._bulk)]
                else:
                    self._stream = self._stream or StreamingWrite(self._link)
                    replies = await self._stream.send(description, payload, self._bulk, last=last)
        except PeerFailed as failure:
            failures: ShardFailures = dict.fromkeys(self._remaining, drop_tracebacks(failure))
        else:
            failures = {index: failure for reply in replies for index, failure in _failures(reply).items()}
            for index in self._remaining if replies else ():
                # A full store works. If it counted as failed, new blobs would get the parity of a smaller region.
                is_working = index not in failures or isinstance(failures[index], StoreFull)
                self._link.report_health(self._stores[index], is_working)
        self._remaining -= failures.keys()
        if self._stream is not None and not self._remaining:
            self._stream.close()
        return failures


class PeerReadGroup:
    """Reads the shards of one blob from the stores of one peer. Each read is a separate request."""

    def __init__(self, link: PeerLink, blob_id: UUID, stores: Mapping[int, int], *, suspect: bool) -> None:
        self._link = link
        self._blob_id = blob_id
        self._stores = stores
        self._suspect = suspect
        self._running: list[BulkMessage | None] = []
        self._progressed_at = 0.0
        self.network = link.network

    @property
    def progressed_at(self) -> float:
        return max([self._progressed_at, *(bulk.progressed_at for bulk in self._running if bulk)])

    @property
    def indexes(self) -> Sequence[int]:
        return tuple(self._stores)

    @property
    def near(self) -> bool:
        return False

    @property
    def suspect(self) -> bool:
        return self._suspect or self._link.hangs

    @property
    def latency_seconds(self) -> float:
        return self._link.reads.latency_seconds

    async def read(
        self, indexes: Sequence[int], extents: Sequence[Extent], *, signed: bool = True
    ) -> Mapping[int, ShardReadResult]:
        if not signed and len(indexes) > 1 and sum(length for _, length in extents) >= SENDFILE_BYTES:
            # Each shard gets its own connection, so that the peer's drives can send their files in parallel.
            results = await asyncio.gather(*(self.read([index], extents, signed=False) for index in indexes))
            return {index: result[index] for index, result in zip(indexes, results, strict=True)}
        shards = {index: self._stores[index] for index in indexes}
        request = {"blob": str(self._blob_id), "shards": shards, "extents": extents, ACCEPT_UNSIGNED: not signed}
        bulk = self.network.bulk_message(0, len(shards) * sum(length for _, length in extents), shards.values())
        self._running.append(bulk)
        try:
            with tracing.tracer.step("ask to read shards", peer=self._link.peer.node_id), self._link.reads.waiting():
                reply = await self._link.request(READ, {**request, **tracing.tracer.parent()}, bulk=bulk)
            good = [int(index) for index in reply.description["shards"]]
            pieces = iter(split_payload(reply.payload, [length for _ in good for _, length in extents]))
            found: dict[int, ShardReadResult] = {index: [next(pieces) for _ in extents] for index in good}
            found.update(_failures(reply))
            for index in indexes:
                if index not in found:
                    found[index] = PeerFailed(f"the node {self._link.peer.node_id} sent no result for the shard")
                elif index in reply.description.get(TIMED_OUT, ()):
                    found[index] = StoreTimedOut(str(found[index]))
            return found
        except PeerFailed as failure:
            return dict.fromkeys(indexes, drop_tracebacks(failure))
        finally:
            self._progressed_at = self.progressed_at
            self._running.remove(bulk)

    def close(self) -> None:
        """Do nothing, because the peer holds no files open between reads."""


async def peer_lengths(link: PeerLink, names: Sequence[ShardName]) -> list[int | ShardFailure]:
    """Return the size of each named shard file on a peer, or its failure, in order."""
    found: list[int | ShardFailure] = []
    for start in range(0, len(names), MAX_NAMES):
        request = [(str(blob_id), index, number) for blob_id, index, number in names[start : start + MAX_NAMES]]
        try:
            encoded = (await link.request(LENGTHS, {"names": request})).description["lengths"]
            found += [each if isinstance(each, int) else decode_failure(each) for each in encoded]
        except PeerFailed as failure:
            found += [drop_tracebacks(failure)] * len(request)
    return found


async def read_peer_files(
    link: PeerLink, files: Sequence[tuple[ShardName, int]]
) -> list[bytes | memoryview | ShardFailure]:
    """Return the content of each shard file on a peer, or its failure, in order."""
    request = {"files": [(name[0].hex, *name[1:], length) for name, length in files]}
    bulk = link.network.bulk_message(0, sum(length for _, length in files), (name[2] for name, _ in files))
    try:
        reply = await link.request(READ_FILES, request, bulk=bulk)
    except PeerFailed as failure:
        return [drop_tracebacks(failure)] * len(files)
    failures = _failures(reply)
    pieces = split_payload(reply.payload, [0 if place in failures else file[1] for place, file in enumerate(files)])
    return [failures.get(place, piece) for place, piece in enumerate(pieces)]


async def write_peer_files(link: PeerLink, files: Sequence[tuple[ShardName, Buffer]]) -> list[ShardFailure | None]:
    """Create or replace shard files on a peer, and return the failure of each, or None."""
    request = {"files": [(name[0].hex, *name[1:], len(content)) for name, content in files]}
    payload = [content for _, content in files]
    bulk = link.network.bulk_message(sum(map(len, payload)))
    try:
        failures = _failures(await link.request(WRITE_FILES, request, payload, bulk))
    except PeerFailed as failure:
        return [drop_tracebacks(failure)] * len(files)
    return [failures.get(place) for place in range(len(files))]


async def delete_on_peer(link: PeerLink, names: Sequence[ShardName]) -> list[ShardFailure | None]:
    """Delete shards on a peer, and return the failure of each or None."""
    found: list[ShardFailure | None] = []
    try:
        while batch := names[len(found) : len(found) + MAX_DELETED_NAMES]:
            request = {"names": [(str(blob_id), index, number) for blob_id, index, number in batch]}
            failures = _failures(await link.request(DELETE, request))
            found += map(failures.get, range(len(batch)))
    except PeerFailed as failure:
        found += [drop_tracebacks(failure)] * (len(names) - len(found))
    return found


def _failures(reply: PeerMessage) -> dict[int, ShardFailure]:
    return {int(index): decode_failure(encoded) for index, encoded in reply.description["failures"].items()}
