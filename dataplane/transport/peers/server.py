"""A minimal ASGI application that serves this node's stores to its peers.

    POST /shards/write      writes shards, with one message and one response per step
    POST /shards/read       reads extents of some shards of a blob
    POST /shards/lengths    returns the sizes of any shards
    POST /shards/delete     deletes shards of one blob

Each request is one exchange of messages, except for a write, which stays open between its steps. If its connection ends
before the last step, the unpublished shards are discarded. Unauthenticated requests receive an empty 403 before any of
the body is read. A request may offer a protocol upgrade, and `ServedStream` then serves the same operations on its
connection.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping, Sequence
from typing import Any
from uuid import UUID

from starlette.types import Receive, Send

from dataplane.runtime.budget import ByteBudget
from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.telemetry import tracing
from dataplane.transport.base import (
    Buffer,
    Extent,
    Found,
    ShardFailure,
    StoreFailed,
    StoreHasNoRoom,
    StoreSpace,
    WriteGroup,
)
from dataplane.transport.local import LocalTransport
from dataplane.transport.peers.auth import Admitted, PeerKeys, RefusedCaller, UnknownCaller
from dataplane.transport.peers.exchange import Gone, HeardTalk, HttpTalk, Talk
from dataplane.transport.peers.messages import (
    DELETE,
    LENGTHS,
    MOST_PAYLOAD_BYTES,
    READ,
    WRITE,
    BadMessage,
    Message,
    Seal,
    cut,
    told,
)
from dataplane.transport.peers.replay_cache import SeenNonces
from dataplane.transport.peers.server_stream import ServedStream
from dataplane.transport.peers.wire import PROTOCOL

logger = logging.getLogger(__name__)

_CHANGING = frozenset({WRITE, DELETE})
"""The paths that need replay protection. Replaying the others reveals only what an eavesdropper already saw."""

_NONSENSE = (AttributeError, KeyError, OverflowError, TypeError, ValueError)
"""The exceptions that a malformed message description causes."""

MEMORY_BYTES = 96 << 20
"""A worker's memory limit for peer messages, enough for two senders at their own limit. Further messages wait."""


class PeerServer:
    """Serves the shard requests of peers. Each worker has one instance, which handles only `http` ASGI scopes."""

    def __init__(
        self,
        stores: LocalTransport,
        keys: PeerKeys,
        node_id: str,
        seen: SeenNonces,
        *,
        step_seconds: float = 600.0,
        clock: Clock = SYSTEM_CLOCK,
    ) -> None:
        """Create the server. `step_seconds` limits a write's wait for its next step. Over HTTP, the listener does."""
        self._stores = stores
        self._keys = keys
        self._node_id = node_id
        self._seen = seen
        self._step_seconds = step_seconds
        self._clock = clock
        self._memory = ByteBudget("messages of peers", MEMORY_BYTES)
        self._serve = {WRITE: self._write, READ: self._read, LENGTHS: self._lengths, DELETE: self._delete}

    async def __call__(self, scope: Mapping[str, Any], receive: Receive, send: Send) -> None:
        try:
            admitted = self._admit(scope)
        except UnknownCaller:
            await _refuse(send, 403, "")
            return
        except RefusedCaller as error:
            logger.warning("Rejected a peer's request", extra={"reason": str(error)})
            await _refuse(send, 421, str(error))
            return
        talk = HttpTalk(receive, send, Seal(admitted.key, asks=False), self._memory)
        try:
            await self.serve(scope["path"], talk)
        except Gone:
            logger.info("Peer cancelled a request", extra={"peer": admitted.sender, "path": scope["path"]})
        except BadMessage as error:
            logger.warning("Malformed message from a peer", extra={"peer": admitted.sender, "reason": str(error)})
            if not talk.answering:
                await _refuse(send, 400, str(error))
        finally:
            talk.let_go()

    def upgrade(self, scope: Mapping[str, Any]) -> ServedStream | None:
        """Return the protocol that takes over the connection, or None unless this is an authentic upgrade request."""
        if scope["path"] != LENGTHS or (b"upgrade", PROTOCOL.encode()) not in scope["headers"]:
            return None
        try:
            admitted = self._admit(scope)
        except (UnknownCaller, RefusedCaller):
            return None
        return ServedStream(admitted, self.serve, self._memory, self._step_seconds)

    async def serve(self, path: str, talk: Talk) -> None:
        """Serve one authenticated request. Raises `BadMessage`, or the error from `talk` if the peer disconnects."""
        try:
            if tracing.tracer.is_on:
                first = await talk.hear()
                with tracing.tracer.request(f"peer {path}", first.description.get(tracing.PARENT)):
                    await self._serve[path](HeardTalk(talk, first))
            else:
                await self._serve[path](talk)
        except _NONSENSE as error:
            raise BadMessage(f"{type(error).__name__}: {error}") from error

    def _admit(self, scope: Mapping[str, Any]) -> Admitted:
        path, now = scope["path"], self._clock.now().timestamp()
        given = next((value for name, value in scope["headers"] if name == b"authorization"), b"")
        admitted = self._keys.admit(
            given.decode("latin-1"), method=scope["method"], path=path, node_id=self._node_id, now=now
        )
        if path not in self._serve or scope["method"] != "POST":
            raise RefusedCaller(f"{scope['method']} {path} is not served here: the nodes run different versions")
        if path in _CHANGING and not self._seen.is_new(admitted.nonce, now):
            raise RefusedCaller("the request was made before")
        return admitted

    async def _write(self, talk: Talk) -> None:
        writing: _Writing | None = None
        try:
            while True:
                message = await talk.hear()
                writing = writing or _Writing(self._stores, message, await self._stores.spaces())
                last = bool(message.description["last"])
                failures = await writing.step(message, last=last)
                await talk.answer({"failures": _all_told(failures)}, last=last)
                if last:
                    return
        except BaseException:
            if writing is not None:
                await writing.abandon()
            raise

    async def _read(self, talk: Talk) -> None:
        asked = (await talk.hear()).description
        shards = _placed(asked["shards"])
        extents = _extents(asked["extents"], len(shards))
        await talk.hold(len(shards) * sum(length for _, length in extents))
        blob_id = UUID(asked["blob"])
        if (cached := self._stores.cached(blob_id, shards, extents)) is not None:
            await talk.answer({"shards": list(cached), "failures": {}}, list(cached.values()))
            return
        groups = self._stores.read_groups(blob_id, shards)
        found: dict[int, Found] = {index: _not_here(number) for index, number in shards.items()}
        try:
            for answer in await asyncio.gather(*(group.read(group.indexes, extents) for group in groups)):
                found.update(answer)
        finally:
            for group in groups:
                group.close()
        good = {index: pieces for index, pieces in found.items() if not isinstance(pieces, ShardFailure)}
        failures = {index: failure for index, failure in found.items() if isinstance(failure, ShardFailure)}
        await talk.answer(
            {"shards": list(good), "failures": _all_told(failures)},
            [piece for pieces in good.values() for piece in pieces],
        )

    async def _lengths(self, talk: Talk) -> None:
        asked = (await talk.hear()).description
        names = [(UUID(blob), int(index), int(number)) for blob, index, number in asked["names"]]
        found = await self._stores.lengths(names)
        await talk.answer({"lengths": [told(each) if isinstance(each, ShardFailure) else each for each in found]})

    async def _delete(self, talk: Talk) -> None:
        asked = (await talk.hear()).description
        failures = await self._stores.delete(UUID(asked["blob"]), _placed(asked["shards"]))
        await talk.answer({"failures": _all_told(failures)})


class _Writing:
    """The shards of one blob that a peer is writing to this node."""

    def __init__(self, stores: LocalTransport, first: Message, spaces: Mapping[int, StoreSpace | ShardFailure]) -> None:
        """Prepare the write without any I/O. The message `first` gives the shards, their stores and their size."""
        begun = first.description
        placed = _placed(begun["shards"])
        expected_bytes = int(begun["expected"])
        self._refused = _refused(spaces, placed, expected_bytes)
        self._groups: list[WriteGroup] = stores.write_groups(
            UUID(begun["blob"]),
            {index: number for index, number in placed.items() if index not in self._refused},
            expected_bytes,
            replacing=bool(begun["replacing"]),
        )
        self._publishing = False

    async def step(self, message: Message, *, last: bool) -> dict[int, ShardFailure]:
        """Write the frames of one message, publish the shards if it is the last, and return the failures by index."""
        parts = message.description["parts"]
        pieces = iter(cut(message.payload, [int(length) for part in parts for length in part[1:]]))
        headers: dict[int, bytes] = {}
        frames: dict[int, Sequence[Buffer]] = {}
        for index, *_ in parts:
            headers[int(index)], frame = bytes(next(pieces)), next(pieces)
            frames[int(index)] = [frame] if frame else []
        self._publishing = last
        failures, self._refused = self._refused, {}
        steps = (group.append(frames, headers if last else None) for group in self._groups)
        for failed in await asyncio.gather(*steps):
            failures.update(failed)
        return failures

    async def abandon(self) -> None:
        """Discard the shards unless publishing has begun, after which the blob may have been committed with them."""
        if not self._publishing:
            for group in self._groups:
                await group.discard()


def _refused(
    spaces: Mapping[int, StoreSpace | ShardFailure], placed: Mapping[int, int], expected_bytes: int
) -> dict[int, ShardFailure]:
    """Return the failures of shards whose store is unavailable or full. The sender's view of space may be stale."""
    refused: dict[int, ShardFailure] = {}
    for index, number in placed.items():
        space = spaces.get(number, _not_here(number))
        if isinstance(space, ShardFailure):
            refused[index] = space
        elif space.free_bytes < expected_bytes:
            refused[index] = StoreHasNoRoom(f"store {number}: no room for a shard of {expected_bytes} bytes")
    return refused


def _not_here(number: int) -> ShardFailure:
    return StoreFailed(f"store {number} is not on this node")


def _placed(said: Mapping[str, int]) -> dict[int, int]:
    """Parse a message's mapping from shard index to store number."""
    return {int(index): int(number) for index, number in said.items()}


def _extents(said: Sequence[Sequence[int]], shards: int) -> list[Extent]:
    """Parse the extents of a read. Raises `BadMessage` if one is negative or the response would be too large."""
    extents = [(int(offset), int(length)) for offset, length in said]
    if any(offset < 0 or length < 0 for offset, length in extents):
        raise BadMessage("an extent is in the file")
    if shards * sum(length for _, length in extents) > MOST_PAYLOAD_BYTES:
        raise BadMessage("that is more than an answer can hold")
    return extents


def _all_told(failures: Mapping[int, ShardFailure]) -> dict[int, list[str]]:
    return {index: told(failure) for index, failure in failures.items()}


async def _refuse(send: Send, status: int, reason: str) -> None:
    body = reason.encode()
    headers = [(b"content-length", b"%d" % len(body)), (b"connection", b"close")]
    await send({"type": "http.response.start", "status": status, "headers": headers})
    await send({"type": "http.response.body", "body": body, "more_body": False})
