"""Reads and writes shards on other nodes, grouped by blob and peer.

A small object takes one request and one response per peer. A larger one is written in steps, each of which is
acknowledged before the next. `peer_server` implements the other side. Every transport error is reported as a store
failure.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Mapping, Sequence
from uuid import UUID

from dataplane.telemetry import tracing
from dataplane.transport.base import Buffer, Extent, Failures, Found, ShardFailure, ShardName
from dataplane.transport.peers.link import Conversation, Description, PeerFailed, PeerLink, Request
from dataplane.transport.peers.messages import DELETE, HEAD, LENGTHS, READ, WRITE, Message, body_bytes, cut, heard

MOST_NAMES = 5000
"""The maximum number of shard names in one message."""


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
        self._left = set(stores)
        self._stream: _WriteSteps | None = None
        self._publishing: asyncio.Task[Failures] | None = None
        self._discarded = False

    @property
    def indexes(self) -> Sequence[int]:
        return tuple(self._stores)

    async def append(
        self, frames: Mapping[int, Sequence[Buffer]], headers: Mapping[int, bytes] | None = None
    ) -> Failures:
        if self._discarded or not self._left:
            return {}
        if headers is None:
            return await self._step(frames, {}, last=False)
        # This continues if the caller is canceled, because a discard must wait for the response.
        self._publishing = self._link.session.leave(self._step(frames, headers, last=True))
        return await asyncio.shield(self._publishing)

    async def discard(self) -> None:
        if not self._discarded:
            self._discarded = True
            self._link.session.leave(self._undo())

    async def _undo(self) -> None:
        if self._publishing is not None:
            await asyncio.wait([self._publishing])
        if self._stream is not None:
            self._stream.close()
        if self._publishing is not None and not self._replacing:
            await delete_at(self._link, self._blob_id, self._stores)

    async def _step(
        self, frames: Mapping[int, Sequence[Buffer]], headers: Mapping[int, bytes], *, last: bool
    ) -> Failures:
        parts, payload = [], []
        for index in self._left:
            header, frame = headers.get(index, b""), frames.get(index, ())
            parts.append((index, len(header), sum(map(len, frame))))
            payload += [header, *frame]
        first, self._first = self._first, {}
        try:
            with tracing.tracer.step("ask to write shards", peer=self._link.peer.node_id):
                description = {**first, **tracing.tracer.parent(), "parts": parts, "last": last}
                if last and self._stream is None:
                    answer = await self._link.ask(WRITE, description, payload)
                else:
                    self._stream = self._stream or _WriteSteps(self._link)
                    answer = await self._stream.exchange(description, payload, last=last)
        except PeerFailed as failure:
            failures: Failures = dict.fromkeys(self._left, failure)
        else:
            failures = _failures(answer)
            for index in self._left:
                self._link.tell(self._stores[index], index not in failures)
        self._left -= failures.keys()
        return failures


class _WriteSteps:
    """A write that spans several messages. If it is closed before the last one, the peer discards the shards."""

    def __init__(self, link: PeerLink) -> None:
        self._link = link
        self._talk: Conversation | None = None
        self._request: Request | None = None
        """The open streaming request, if the peer supports only HTTP."""
        self._messages: asyncio.Queue[Sequence[Buffer] | None] = asyncio.Queue(2)
        """The queue that feeds the HTTP request body. It holds at most one message and the end marker."""

    async def exchange(self, description: Description, payload: Sequence[Buffer], *, last: bool) -> Message:
        """Send one step and return the response. Raises `PeerFailed`, after which the write cannot continue."""
        try:
            async with self._link.patience(WRITE):
                if self._talk is not None:
                    answer = await self._talk.stream.ask(WRITE, description, payload)
                elif self._request is None and (begun := await self._link.converse(WRITE, description, payload)):
                    self._talk, answer = begun, begun.answer
                else:
                    return await self._exchange_in_http(description, payload, last=last)
                if last:
                    self._link.end(self._talk)
                    self._talk = None
                return answer
        except BaseException:
            self.close()
            raise

    async def _exchange_in_http(self, description: Description, payload: Sequence[Buffer], *, last: bool) -> Message:
        if self._request is None:
            self._request = await self._link.begin(WRITE, description, payload, self._more)
        else:
            self._messages.put_nowait(self._request.seal.seal(description, payload))
        if last:
            self._messages.put_nowait(None)
        response, seal = self._request
        head = await response.content.readexactly(HEAD.size)
        message = seal.open(head, await response.content.readexactly(body_bytes(head)))
        if last:
            await response.read()  # Read to the end, so that the connection can be reused.
        return message

    def close(self) -> None:
        if self._talk is not None:
            self._talk.stream.abort()
        if self._request is not None:
            self._request.response.close()

    async def _more(self) -> AsyncIterator[Buffer]:
        while (buffers := await self._messages.get()) is not None:
            for buffer in buffers:
                yield buffer


class PeerReadGroup:
    """Reads the shards of one blob from the stores of one peer. Each read is a separate request."""

    def __init__(self, link: PeerLink, blob_id: UUID, stores: Mapping[int, int], *, doubted: bool) -> None:
        self._link = link
        self._blob_id = blob_id
        self._stores = stores
        self._doubted = doubted

    @property
    def indexes(self) -> Sequence[int]:
        return tuple(self._stores)

    @property
    def near(self) -> bool:
        return False

    @property
    def suspect(self) -> bool:
        return self._doubted or self._link.hangs

    @property
    def usual_seconds(self) -> float:
        return self._link.reads.usual_seconds

    async def read(self, indexes: Sequence[int], extents: Sequence[Extent]) -> Mapping[int, Found]:
        shards = {index: self._stores[index] for index in indexes}
        asked = {"blob": str(self._blob_id), "shards": shards, "extents": extents}
        try:
            with tracing.tracer.step("ask to read shards", peer=self._link.peer.node_id), self._link.reads.waiting():
                answer = await self._link.ask(READ, {**asked, **tracing.tracer.parent()})
            good = [int(index) for index in answer.description["shards"]]
            pieces = iter(cut(answer.payload, [length for _ in good for _, length in extents]))
            found: dict[int, Found] = {index: [next(pieces) for _ in extents] for index in good}
            found.update(_failures(answer))
            for index in indexes:
                if index not in found:
                    found[index] = PeerFailed(f"the node {self._link.peer.node_id} sent no result for the shard")
            return found
        except PeerFailed as failure:
            return dict.fromkeys(indexes, failure)

    def close(self) -> None:
        """Do nothing, because the peer holds no files open between reads."""


async def lengths_at(link: PeerLink, names: Sequence[ShardName]) -> list[int | ShardFailure]:
    """Return the size of each named shard file on a peer, or its failure, in order."""
    found: list[int | ShardFailure] = []
    for start in range(0, len(names), MOST_NAMES):
        asked = [(str(blob_id), index, number) for blob_id, index, number in names[start : start + MOST_NAMES]]
        try:
            said = (await link.ask(LENGTHS, {"names": asked})).description["lengths"]
            found += [each if isinstance(each, int) else heard(each) for each in said]
        except PeerFailed as failure:
            found += [failure] * len(asked)
    return found


async def delete_at(link: PeerLink, blob_id: UUID, stores: Mapping[int, int]) -> Failures:
    """Delete the shards `stores` (index -> store number) on a peer and return the failures."""
    try:
        return _failures(await link.ask(DELETE, {"blob": str(blob_id), "shards": stores}))
    except PeerFailed as failure:
        return dict.fromkeys(stores, failure)


def _failures(answer: Message) -> dict[int, ShardFailure]:
    return {int(index): heard(said) for index, said in answer.description["failures"].items()}
