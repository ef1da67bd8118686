"""Serves this node's stores to its peers.

    /shards/write      writes shards, with one message and one response per step
    /shards/read       reads extents of some shards of a blob
    /shards/lengths    returns the sizes of any shards
    /shards/delete     deletes shards
    /shards/read-files, /shards/write-files    read or replace whole shards of many blobs
    /node/call         runs a diagnostic function, if `serve_calls` has enabled that

A signed HTTP request upgrades its connection to the message protocol, which `ServerStream` serves. Any other HTTP
request is refused before its body is read, with an empty 403 if it is not authentic.

Each request is one exchange of messages, except for a write, which stays open between its steps. If its connection ends
before the last step, the unpublished shards are discarded.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import Any
from uuid import UUID

from starlette.types import Receive, Send

from dataplane.runtime.batch_memory import MemoryShares
from dataplane.runtime.budget import ByteBudget
from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.telemetry import tracing
from dataplane.transport.base import (
    Buffer,
    Extent,
    ShardFailure,
    ShardName,
    ShardReadResult,
    StoreFailed,
    StoreSpace,
    WriteGroup,
    write_refusal,
)
from dataplane.transport.local import LocalTransport
from dataplane.transport.peers.auth import AuthenticatedRequest, PeerAuthError, PeerKeys, PeerRequestRejected
from dataplane.transport.peers.exchange import Exchange, StartedExchange
from dataplane.transport.peers.messages import (
    ACCEPT_UNSIGNED,
    CALL,
    COALESCE_BYTES,
    DELETE,
    LENGTHS,
    MAX_PAYLOAD_BYTES,
    PIPELINING,
    READ,
    READ_FILES,
    SENDFILE_BYTES,
    TIMED_OUT,
    WRITE,
    WRITE_FILES,
    BadMessage,
    PeerMessage,
    encode_failure,
    split_payload,
)
from dataplane.transport.peers.server_stream import ServerStream
from dataplane.transport.peers.wire import PROTOCOL

logger = logging.getLogger("dataplane.transport.peers.server")

_MALFORMED_ERRORS = (AttributeError, KeyError, OverflowError, TypeError, ValueError)
"""The exceptions that a malformed message description causes."""


class PeerServer:
    """Serves the shard requests of peers. Each worker has one instance, which handles only `http` ASGI scopes."""

    def __init__(
        self,
        stores: LocalTransport,
        keys: PeerKeys,
        node_id: str,
        *,
        memory_bytes: int = MemoryShares().peer_bytes,
        step_seconds: float = 600.0,
        clock: Clock = SYSTEM_CLOCK,
    ) -> None:
        """Messages beyond `memory_bytes` wait. `step_seconds` limits a write's wait for its next step."""
        self.is_removed: Callable[[str], bool] = lambda _: False
        """Returns whether the node with an ID was removed from the cluster."""
        self._stores = stores
        self._keys = keys
        self._node_id = node_id
        self._step_seconds = step_seconds
        self._clock = clock
        self._memory = ByteBudget("messages of peers", memory_bytes)
        self._serve = {
            WRITE: self._write,
            READ: self._read,
            LENGTHS: self._lengths,
            DELETE: self._delete,
            READ_FILES: self._read_files,
            WRITE_FILES: self._write_files,
        }

    def serve_calls(self, run: Callable[[Mapping[str, Any]], Awaitable[Mapping[str, Any]]]) -> None:
        """Answer diagnostic calls with `run`, which maps the description of a request to that of its response."""

        async def serve(exchange: Exchange) -> None:
            await exchange.respond(await run((await exchange.receive_message()).description))

        self._serve[CALL] = serve

    async def __call__(self, scope: Mapping[str, Any], receive: Receive, send: Send) -> None:
        """Refuse an HTTP request that `upgrade` has not accepted, and tell an authentic sender why."""
        try:
            self._authenticate(scope)
            reason = "the connection was not upgraded to the message protocol"
        except PeerAuthError:
            await _refuse(send, 403, "")
            return
        except PeerRequestRejected as error:
            reason = str(error)
        logger.warning("Rejected a peer's request", extra={"reason": reason})
        await _refuse(send, 421, reason)

    def upgrade(self, scope: Mapping[str, Any]) -> ServerStream | None:
        """Return the protocol that takes over the connection, or None unless this is an authentic upgrade request."""
        if scope["path"] != LENGTHS or (b"upgrade", PROTOCOL.encode()) not in scope["headers"]:
            return None
        try:
            admitted = self._authenticate(scope)
        except PeerAuthError, PeerRequestRejected:
            return None
        return ServerStream(admitted, self._serve_stream, self._memory, self._step_seconds)

    async def _serve_stream(self, path: str, stream: ServerStream) -> None:
        if self.is_removed(stream.sender):
            raise ConnectionAbortedError  # The peer learns the reason when it connects again.
        await self.serve(path, stream)

    async def serve(self, path: str, talk: Exchange) -> None:
        """Serve one authenticated request. Raises `BadMessage`, or the error from `talk` if the peer disconnects."""
        try:
            if tracing.tracer.is_on:
                first = await talk.receive_message()
                with tracing.tracer.request(f"peer {path}", first.description.get(tracing.PARENT)):
                    await self._serve[path](StartedExchange(talk, first))
            else:
                await self._serve[path](talk)
        except _MALFORMED_ERRORS as error:
            raise BadMessage(f"{type(error).__name__}: {error}") from error

    def _authenticate(self, scope: Mapping[str, Any]) -> AuthenticatedRequest:
        path, now = scope["path"], self._clock.now().timestamp()
        given = next((value for name, value in scope["headers"] if name == b"authorization"), b"")
        admitted = self._keys.admit(
            given.decode("latin-1"), method=scope["method"], path=path, node_id=self._node_id, now=now
        )
        if self.is_removed(admitted.sender):
            raise PeerRequestRejected(f"the node {admitted.sender} was removed from the cluster")
        return admitted

    async def _write(self, exchange: Exchange) -> None:
        writing: _IncomingWrite | None = None
        try:
            while True:
                message = await exchange.receive_message()
                writing = writing or _IncomingWrite(self._stores, message, await self._stores.spaces())
                last = bool(message.description["last"])
                failures = await writing.step(message, last=last)
                # The next step depends on the uploading client, so the memory is released before waiting for it.
                del message
                await exchange.hold(0)
                await exchange.respond({"failures": _encode_failures(failures), PIPELINING: True})
                if last:
                    return
        except BaseException:
            if writing is not None:
                await writing.abandon()
            raise

    async def _read(self, exchange: Exchange) -> None:
        request = (await exchange.receive_message()).description
        shards = _parse_placement(request["shards"])
        extents = _extents(request["extents"], len(shards))
        count = len(shards) * sum(length for _, length in extents)
        blob_id = UUID(request["blob"])
        unsigned = bool(request.get(ACCEPT_UNSIGNED)) and count > COALESCE_BYTES
        if unsigned and len(shards) == 1 and count >= SENDFILE_BYTES:
            [(index, number)] = shards.items()
            if await self._send_file(exchange, (blob_id, index, number), extents):
                return
        await exchange.hold(count)
        respond = exchange.respond_unsigned if unsigned else exchange.respond
        if (cached := self._stores.cached(blob_id, shards, extents)) is not None:
            await respond({"shards": list(cached), "failures": {}}, list(cached.values()))
            return
        groups = self._stores.read_groups(blob_id, shards)
        found: dict[int, ShardReadResult] = {index: _unknown_store(number) for index, number in shards.items()}
        try:
            for result in await asyncio.gather(*(group.read(group.indexes, extents) for group in groups)):
                found.update(result)
        finally:
            for group in groups:
                group.close()
        good = {index: pieces for index, pieces in found.items() if not isinstance(pieces, ShardFailure)}
        failures = {index: failure for index, failure in found.items() if isinstance(failure, ShardFailure)}
        await respond(
            _describe_read(list(good), failures),
            [piece for pieces in good.values() for piece in pieces],
        )

    async def _send_file(self, exchange: Exchange, name: ShardName, extents: Sequence[Extent]) -> bool:
        """Respond with extents of a shard or with its failure. Return False if the connection cannot send files."""
        _, index, _ = name
        try:
            return await exchange.respond_from_file(
                {"shards": [index], "failures": {}}, partial(self._stores.with_shard, name, extents), extents
            )
        except ShardFailure as failure:
            await exchange.respond(_describe_read([], {index: failure}))
            return True

    async def _lengths(self, exchange: Exchange) -> None:
        request = (await exchange.receive_message()).description
        found = await self._stores.lengths(_parse_names(request))
        await exchange.respond(
            {"lengths": [encode_failure(each) if isinstance(each, ShardFailure) else each for each in found]}
        )

    async def _read_files(self, exchange: Exchange) -> None:
        files = _parse_files(await exchange.receive_message())
        await exchange.hold(sum(length for _, length in files))
        found = await self._stores.read_files(files)
        failures = {place: each for place, each in enumerate(found) if isinstance(each, ShardFailure)}
        await exchange.respond(
            {"failures": _encode_failures(failures)}, [each for each in found if not isinstance(each, ShardFailure)]
        )

    async def _write_files(self, exchange: Exchange) -> None:
        message = await exchange.receive_message()
        files = _parse_files(message)
        contents = split_payload(message.payload, [length for _, length in files])
        found = await self._stores.write_files(
            [(name, content) for (name, _), content in zip(files, contents, strict=True)]
        )
        await exchange.respond(
            {"failures": _encode_failures({place: each for place, each in enumerate(found) if each})}
        )

    async def _delete(self, exchange: Exchange) -> None:
        request = (await exchange.receive_message()).description
        found = await self._stores.delete_shards(_parse_names(request))
        failures = {place: failure for place, failure in enumerate(found) if failure is not None}
        await exchange.respond({"failures": _encode_failures(failures), "by_position": True})  # 0.4.0 reads the flag.


class _IncomingWrite:
    """The shards of one blob that a peer is writing to this node."""

    def __init__(
        self, stores: LocalTransport, first: PeerMessage, spaces: Mapping[int, StoreSpace | ShardFailure]
    ) -> None:
        """Prepare the write without any I/O. The message `first` gives the shards, their stores and their size."""
        begun = first.description
        placed = _parse_placement(begun["shards"])
        expected_bytes = int(begun["expected"])
        self._refused = {
            index: failure
            for index, number in placed.items()
            if (failure := write_refusal(spaces, number, expected_bytes))
        }
        self._groups: list[WriteGroup] = stores.write_groups(
            UUID(begun["blob"]),
            {index: number for index, number in placed.items() if index not in self._refused},
            expected_bytes,
            replacing=bool(begun["replacing"]),
        )
        self._publishing = False

    async def step(self, message: PeerMessage, *, last: bool) -> dict[int, ShardFailure]:
        """Write the frames of one message, publish the shards if it is the last, and return the failures by index."""
        parts = message.description["parts"]
        pieces = iter(split_payload(message.payload, [int(length) for part in parts for length in part[1:]]))
        headers: dict[int, bytes] = {}
        frames: dict[int, Sequence[Buffer]] = {}
        for index, *_ in parts:
            headers[int(index)], frame = bytes(next(pieces)), next(pieces)
            frames[int(index)] = [frame] if frame else []
        self._publishing = last
        failures, self._refused = self._refused, {}
        steps = [group.append(frames, headers if last else None) for group in self._groups]
        for failed in [await steps[0]] if len(steps) == 1 else await asyncio.gather(*steps):
            failures.update(failed)
        return failures

    async def abandon(self) -> None:
        """Discard the shards unless publishing has begun, after which the blob may have been committed with them."""
        if not self._publishing:
            for group in self._groups:
                await group.discard()


def _parse_names(request: Mapping[str, Any]) -> list[ShardName]:
    return [(UUID(blob), int(index), int(number)) for blob, index, number in request["names"]]


def _parse_files(message: PeerMessage) -> list[tuple[ShardName, int]]:
    """Parse the names and lengths of a batch. Raises `BadMessage` if the files do not fit in a message."""
    files = [
        ((UUID(blob), int(index), int(number)), int(length))
        for blob, index, number, length in message.description["files"]
    ]
    _extents([(0, length) for _, length in files], 1)
    return files


def _unknown_store(number: int) -> ShardFailure:
    return StoreFailed(f"store {number} is not on this node")


def _parse_placement(raw: Mapping[str, int]) -> dict[int, int]:
    """Parse a message's mapping from shard index to store number."""
    return {int(index): int(number) for index, number in raw.items()}


def _extents(raw: Sequence[Sequence[int]], shards: int) -> list[Extent]:
    """Parse the extents of a read. Raises `BadMessage` if one is negative or the response would be too large."""
    extents = [(int(offset), int(length)) for offset, length in raw]
    if any(offset < 0 or length < 0 for offset, length in extents):
        raise BadMessage("an extent is in the file")
    if shards * sum(length for _, length in extents) > MAX_PAYLOAD_BYTES:
        raise BadMessage("that is more than an answer can hold")
    return extents


def _encode_failures(failures: Mapping[int, ShardFailure]) -> dict[int, list[str]]:
    return {index: encode_failure(failure) for index, failure in failures.items()}


def _describe_read(shards: list[int], failures: Mapping[int, ShardFailure]) -> dict[str, Any]:
    timed_out = [index for index, failure in failures.items() if failure.is_timeout]
    return {"shards": shards, "failures": _encode_failures(failures), **({TIMED_OUT: timed_out} if timed_out else {})}


async def _refuse(send: Send, status: int, reason: str) -> None:
    body = reason.encode()
    headers = [(b"content-length", b"%d" % len(body)), (b"connection", b"close")]
    await send({"type": "http.response.start", "status": status, "headers": headers})
    await send({"type": "http.response.body", "body": body, "more_body": False})
