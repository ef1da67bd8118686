"""Dispatches gRPC calls on the shared port to Anvil's servicers, or proxies them to grpcio's server.

That server listens on a Unix socket, and messages are forwarded to it as bytes. Flow control works end to end: a client
that stops reading blocks the server, and a server that stops reading exhausts the stream's window.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Callable
from functools import partial
from typing import Any, Protocol

import grpc
import grpc.aio
from grpc._cython import cygrpc  # type: ignore[attr-defined]

from anvil_http.errors import ClientGone
from anvil_http.grpc.calls import (
    RESPONSE_HEADERS,
    DirectCall,
    GrpcMethod,
    ServicerRegistry,
    cached_method,
    end_call,
    resolve_method,
)
from anvil_http.grpc.messages import PartialMessageBudget, RequestMessages
from anvil_http.grpc.region_channels import Channel
from anvil_http.http2 import grpc_wire
from anvil_http.http2.streams import Http2Stream
from anvil_http.limits import ListenerLimits
from dataplane.errors import WrongRegion

logger = logging.getLogger("anvil_http.grpc.bridge")

STATUS_SECONDS = 5.0
"""The time to wait for a status after a failed write. On a Unix socket it arrives immediately or never."""
_HEALTH_SERVICE = b"/grpc.health.v1.Health/"
"""The path prefix of the health service, whose methods take exactly one message.

The bridge enforces this, because grpc.aio leaves a call without a message open forever.
"""
_END_OF_REPLIES: Any = grpc.aio.EOF  # type: ignore[attr-defined]
_WATCH_METHODS = frozenset(
    {
        b"/grpc.health.v1.Health/Watch",
        b"/anvil.v1.WatchService/Watch",
        b"/anvil.v1.PersonalDbService/WatchPersonalDb",
        b"/authzed.api.v1.WatchService/Watch",
    }
)
"""The watch methods, which run until they are cancelled and do not count as in-flight work."""
_OBJECT_METHODS = frozenset(
    {
        b"/anvil.v1.ObjectService/GetObject",
        b"/anvil.v1.ObjectService/HeadObject",
        b"/anvil.v1.ObjectService/ListObjects",
        b"/anvil.v1.ObjectService/PutObject",
        b"/anvil.v1.UploadService/UploadPart",
    }
)


class OtherRegions(Protocol):
    """Passes calls between this region and the others. Its methods raise `GrpcStatusError`."""

    def reaches(self, region: str) -> bool: ...

    def forwarded_metadata(self, stream: Http2Stream) -> grpc_wire.Metadata | None:
        """Return the client's own metadata if another region has forwarded the call."""

    async def forward(
        self,
        stream: Http2Stream,
        elsewhere: WrongRegion,
        start: Callable[[Channel, grpc_wire.Metadata], ProxiedCall],
        *,
        is_watch: bool,
    ) -> None:
        """Run the call that `start` returns for a channel to the bucket's region."""


class GrpcBridge:
    """The `StreamHandler` that serves gRPC calls."""

    def __init__(self, channel: grpc.aio.Channel, servicers: ServicerRegistry, limits: ListenerLimits) -> None:
        self.may_acknowledge: Callable[[], bool] | None = None
        """An optional condition that must hold after a write for its call to succeed."""
        self.regions: OtherRegions | None = None
        self._channel = channel
        self._servicers = servicers
        self._limits = limits
        self._calls: set[ProxiedCall | DirectCall] = set()
        """The in-flight calls, excluding watches and `_OBJECT_METHODS`."""
        self._object_calls: set[ProxiedCall | DirectCall] = set()
        self._watches: set[ProxiedCall | DirectCall] = set()
        self._partial = PartialMessageBudget(limits.grpc_partial_bytes)

    def wants(self, stream: Http2Stream) -> bool:
        head = stream.head
        return cached_method(head) is not None or grpc_wire.is_call(head.method, head.query, head.content_type)

    async def handle(self, stream: Http2Stream) -> None:
        head = stream.head
        method = cached_method(head)
        if method is None and not grpc_wire.is_protobuf(head.content_type):
            stream.send_head([(b":status", b"415"), (b"content-length", b"0")], end=True)
            return
        calls, limit = self._calls, self._limits.grpc_calls
        if head.raw_path in _WATCH_METHODS:
            calls, limit = self._watches, self._limits.grpc_watches
            stream.mark_long_lived()
        elif head.raw_path in _OBJECT_METHODS:
            calls, limit = self._object_calls, self._limits.grpc_object_calls
        try:
            if len(calls) >= limit:
                raise grpc_wire.GrpcStatusError(
                    grpc_wire.RESOURCE_EXHAUSTED, f"{limit} calls are in flight; try again later"
                )
            call = await self._call(stream) if method is None else self._direct_call(stream, method)
            calls.add(call)
            try:
                await call.run()
            except WrongRegion as elsewhere:
                assert isinstance(call, DirectCall)
                await self._forward(stream, call, elsewhere)
            finally:
                calls.discard(call)
        except grpc_wire.GrpcStatusError as refusal:
            with contextlib.suppress(ClientGone):
                await end_call(stream, grpc_wire.status_trailers(refusal.code, refusal.details))
        except ClientGone:
            logger.debug("gRPC call ended after the client disconnected")
        except Exception:
            logger.exception("Forwarding a gRPC call failed")
            with contextlib.suppress(ClientGone):
                await end_call(stream, grpc_wire.status_trailers(grpc_wire.INTERNAL, "internal error"))

    async def _call(self, stream: Http2Stream) -> ProxiedCall | DirectCall:
        handler = await self._servicers.find(stream.head.raw_path.decode("latin-1"))
        if handler is None:
            headers = stream.head.all_headers
            metadata = grpc_wire.call_metadata(headers, stream.client_address, stream.scheme, stream.tls_version)
            return ProxiedCall(stream, RequestMessages(stream, self._limits, self._partial), self._channel, metadata)
        forwarded = None if self.regions is None else self.regions.forwarded_metadata(stream)
        return self._direct_call(stream, resolve_method(stream, handler, forwarded))

    def _direct_call(self, stream: Http2Stream, method: GrpcMethod) -> DirectCall:
        reaches = None if self.regions is None else self.regions.reaches
        return DirectCall(
            stream, method, self._limits, self._partial, may_acknowledge=self.may_acknowledge, reaches=reaches
        )

    async def _forward(self, stream: Http2Stream, call: DirectCall, elsewhere: WrongRegion) -> None:
        assert self.regions is not None, "only a call that can be forwarded raises WrongRegion"
        with contextlib.closing(call.rewind()) as messages:
            start, is_watch = partial(ProxiedCall, stream, messages), stream.head.raw_path in _WATCH_METHODS
            await call.cancellable(self.regions.forward(stream, elsewhere, start, is_watch=is_watch))

    def end_watches(self) -> None:
        """End all watches with UNAVAILABLE, so that their clients reconnect to another node."""
        for call in list(self._watches):
            call.refuse(grpc_wire.GrpcStatusError(grpc_wire.UNAVAILABLE, "the node is draining"))


class ProxiedCall:
    """A call proxied to grpcio's server or to another region.

    One task forwards requests and another forwards responses; the first to detect the end cancels the other.
    """

    def __init__(
        self, stream: Http2Stream, messages: RequestMessages, channel: Channel, metadata: grpc_wire.Metadata
    ) -> None:
        self.on_reply: Callable[[], None] = lambda: None
        self._stream = stream
        self._messages = messages
        self._refusal: grpc_wire.GrpcStatusError | None = None
        head = stream.head
        identity: Any = None
        method: Any = channel.stream_stream(head.raw_path.decode("latin-1"), identity, identity)
        self._call: Any = method(metadata=metadata, timeout=grpc_wire.find_timeout(head.headers))

    async def run(self) -> None:
        requests = asyncio.ensure_future(self._forward_requests())
        try:
            await self._forward_responses()
        finally:
            requests.cancel()
            self._call.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await requests

    def refuse(self, refusal: grpc_wire.GrpcStatusError) -> None:
        """Cancel the call and end it with the status of `refusal`."""
        self._refusal = refusal
        self._call.cancel()

    async def _forward_requests(self) -> None:
        stream, call = self._stream, self._call
        try:
            await call.wait_for_connection()
            with contextlib.closing(self._messages) as messages:
                if stream.head.raw_path.startswith(_HEALTH_SERVICE):
                    await self._forward(await messages.single())
                while (message := await messages.next()) is not None:
                    await self._forward(message)
            await call.done_writing()
            await stream.wait_gone()
        except grpc_wire.GrpcStatusError as refusal:
            self.refuse(refusal)
        except ClientGone, asyncio.CancelledError:
            call.cancel()
        except grpc.aio.AioRpcError, asyncio.InvalidStateError, cygrpc.InternalError:
            await self._expect_status()
        else:
            if stream.gone:
                call.cancel()

    async def _forward(self, message: grpc_wire.Message) -> None:
        # Avoid `call.write()`, which replaces the server's status with INTERNAL if the server responds before reading
        # everything (https://github.com/grpc/grpc/issues/36066).
        await self._call._cython_call.send_serialized_message(bytes(grpc_wire.join_message(message)))

    async def _expect_status(self) -> None:
        """Wait for the server's status after a failed write, and end the call with UNAVAILABLE if none arrives."""
        try:
            await asyncio.wait_for(asyncio.shield(self._call.code()), STATUS_SECONDS)
        except TimeoutError:
            self._refusal = grpc_wire.GrpcStatusError(
                grpc_wire.UNAVAILABLE, "the gRPC server of this node is not running"
            )
            self._call.cancel()

    async def _forward_responses(self) -> None:
        stream, call = self._stream, self._call
        try:
            initial = await call.initial_metadata()
            if not call.done():
                stream.send_head([*RESPONSE_HEADERS, *grpc_wire.encode_metadata(initial)])
            while (message := await call.read()) is not _END_OF_REPLIES:
                self.on_reply()
                await stream.write(grpc_wire.frame_message(message))
            code, details, trailing = await call.code(), await call.details(), await call.trailing_metadata()
        except grpc.aio.AioRpcError as error:
            code, details, trailing = error.code(), error.details(), error.trailing_metadata()
        except asyncio.CancelledError:
            if self._refusal is not None:
                raise self._refusal from None
            if stream.gone:
                return
            raise
        trailers = grpc_wire.status_trailers(code.value[0], details or "")
        await end_call(stream, [*trailers, *grpc_wire.encode_metadata(trailing or ())])
