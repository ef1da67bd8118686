"""Runs gRPC servicers directly on HTTP/2 streams.

Proxying each call through a grpcio client and server, as `bridge.py` does for health and reflection, would cost
several times as much CPU time. Servicers and interceptors see the same interface either way.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import logging
import re
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass
from types import CoroutineType
from typing import Any, Final, NamedTuple, NoReturn

import grpc
import grpc.aio

from anvil_http.errors import ClientGone
from anvil_http.grpc.messages import PartialMessageBudget, RequestMessages
from anvil_http.http2 import grpc_wire
from anvil_http.http2.hpack_encoder import encode_literals
from anvil_http.http2.request_head import REQUEST_ID, RequestHead
from anvil_http.http2.streams import COPY_THRESHOLD_BYTES, Http2Stream
from anvil_http.limits import ListenerLimits
from dataplane.contracts.connection import FlowControl
from dataplane.errors import WrongRegion
from dataplane.native.zero_copy import ZeroCopyMessage, accepts_buffers

logger = logging.getLogger("anvil_http.grpc.calls")

RESPONSE_HEADERS: Final = [(b":status", b"200"), (b"content-type", b"application/grpc")]
_ENCODED_HEADERS: Final = encode_literals(RESPONSE_HEADERS)
NOT_ACKNOWLEDGED: Final = "The drive of this node's database was unmounted or replaced, so the node accepts no writes."
_READ_METHOD: Final = re.compile(rb"/(?:Get|Head|List|Read|Search|Check|Lookup|Expand)\w*$")
_OK_TRAILERS: Final = encode_literals(grpc_wire.status_trailers(0, ""))
_REQUEST_ID: Final = REQUEST_ID.decode()
_ACCEPTED_ENCODING: Final = (b"grpc-accept-encoding", b"identity")
_PROXY_HEADERS: Final = (b"x-forwarded-for", b"x-forwarded-proto", b"forwarded", b"via")
_METHOD: Final = "gRPC method"


@dataclass(frozen=True, slots=True)
class _CallDetails:
    """An implementation of `grpc.HandlerCallDetails`, used to look up handlers and interceptors."""

    method: str
    invocation_metadata: Sequence[tuple[str, str | bytes]] = ()


class ServicerRegistry:
    """A registry of servicers that replaces `grpc.aio.Server` in the generated `add_..._to_server` functions."""

    def __init__(self, interceptors: Sequence[grpc.aio.ServerInterceptor[Any, Any]]) -> None:
        self._services: list[Any] = []
        self._handlers: dict[str, Any] = {}
        self._take: Any = self._look_up
        for interceptor in reversed(interceptors):
            self._take = functools.partial(interceptor.intercept_service, self._take)

    def add_generic_rpc_handlers(self, handlers: Iterable[Any]) -> None:
        self._services.extend(handlers)

    def add_registered_method_handlers(self, service: str, handlers: Any) -> None:
        """Do nothing, because generated code also passes the same handlers to `add_generic_rpc_handlers`."""

    async def find(self, path: str) -> Any:
        """Return the method's `grpc.RpcMethodHandler`, wrapped in all interceptors, or None if it is unknown."""
        handler = self._handlers.get(path)
        if handler is None:
            handler = await self._take(_CallDetails(path))
            if handler is not None:
                self._handlers[path] = handler
        return handler

    async def _look_up(self, details: Any) -> Any:
        found = (service.service(details) for service in self._services)
        return next((handler for handler in found if handler is not None), None)


async def end_call(stream: Http2Stream, trailers: grpc_wire.Headers) -> None:
    if stream.response_ended and not stream.gone:
        return  # The deadline passed while the response was being sent.
    if stream.response_started:
        await stream.send_trailers(trailers)
    else:
        stream.send_head([*RESPONSE_HEADERS, _ACCEPTED_ENCODING, *trailers], end=True)


class DirectCallContext:
    """The subset of `grpc.aio.ServicerContext` that the servicers and interceptors use."""

    def __init__(self, call: DirectCall, metadata: Sequence[tuple[str, str | bytes]], kept: dict[str, Any]) -> None:
        self._call = call
        self.write = call.send
        self.can_forward = call.can_forward
        self.flow_control = call.flow_control
        self._metadata = metadata
        self.kept = kept
        """A cache of values that servicers derive from the metadata.

        It is shared by calls whose metadata differs only in the request id.
        """
        self._code: grpc.StatusCode | None = None
        self._details = ""
        self.trailing: Iterable[tuple[str, str | bytes]] = ()

    def invocation_metadata(self) -> Sequence[tuple[str, str | bytes]]:
        return self._metadata

    def code(self) -> grpc.StatusCode | None:
        return self._code

    def details(self) -> str:
        return self._details

    def set_code(self, code: grpc.StatusCode) -> None:
        self._code = code

    def set_details(self, details: str) -> None:
        self._details = details

    def set_trailing_metadata(self, metadata: Iterable[tuple[str, str | bytes]]) -> None:
        self.trailing = metadata

    async def send_initial_metadata(self, metadata: Iterable[tuple[str, str | bytes]]) -> None:
        self._call.send_head(metadata)

    def write_last(self, reply: Any) -> Awaitable[None]:
        """Write the final response message, together with the trailers if possible."""
        return self._call.send(reply, last=True)

    async def abort(
        self, code: grpc.StatusCode, details: str = "", trailing_metadata: Iterable[tuple[str, str | bytes]] = ()
    ) -> NoReturn:
        self._code, self._details = code, details
        self.trailing = trailing_metadata or self.trailing
        raise grpc.aio.AbortError("Locally aborted.")


class _RequestIterator:
    """An async iterator over the decoded request messages of a call."""

    def __init__(
        self, messages: RequestMessages, decode: Callable[[grpc_wire.Message], Any] | None, call: DirectCall
    ) -> None:
        self._messages = messages
        self._decode = decode
        self._call = call
        self._is_first = True

    def __aiter__(self) -> _RequestIterator:
        return self

    async def __anext__(self) -> Any:
        try:
            message = await self._messages.next()
        except grpc_wire.GrpcStatusError as refusal:
            self._call.end(refusal)
        except ClientGone:
            raise asyncio.CancelledError from None
        if message is None:
            raise StopAsyncIteration
        self._call.first_message = message if self._is_first else None
        self._is_first = False
        return message if self._decode is None else self._decode(message)


class GrpcMethod(NamedTuple):
    """The handler and parsed metadata that are shared by calls with identical request headers."""

    behavior: Callable[[Any, DirectCallContext], Any]
    decode: Callable[[grpc_wire.Message], Any] | None
    encode: Callable[[Any], bytes] | None
    many: bool
    """Whether the method takes a stream of requests."""
    streams: bool
    """Whether the method returns a stream of responses."""
    in_pieces: bool
    """Whether the deserializer accepts a large message as the separate buffers in which it arrived."""
    proxied: bool
    timeout_seconds: float | None
    metadata: tuple[tuple[str, str | bytes], ...]


def cached_method(head: RequestHead) -> GrpcMethod | None:
    """Return the method cached by an earlier call with the same headers on this connection, if any."""
    return head.kept.get(_METHOD)


def resolve_method(stream: Http2Stream, handler: Any, forwarded: grpc_wire.Metadata | None) -> GrpcMethod:
    """`forwarded` is the client's metadata, if the call comes through another region."""
    head = stream.head
    metadata = tuple(
        forwarded or grpc_wire.call_metadata(head.headers, stream.client_address, stream.scheme, stream.tls_version)
    )
    method = head.kept[_METHOD] = GrpcMethod(
        behavior=handler.unary_unary or handler.unary_stream or handler.stream_unary or handler.stream_stream,
        decode=handler.request_deserializer,
        encode=handler.response_serializer,
        many=handler.request_streaming,
        streams=handler.response_streaming,
        in_pieces=accepts_buffers(handler.request_deserializer),
        proxied=any(name in _PROXY_HEADERS for name, _ in head.headers),
        timeout_seconds=grpc_wire.find_timeout(head.headers),
        metadata=metadata,
    )
    return method


class DirectCall:
    """A gRPC call that runs in its stream's task. `run` returns once it has responded or the client has gone."""

    def __init__(
        self,
        stream: Http2Stream,
        method: GrpcMethod,
        limits: ListenerLimits,
        partial: PartialMessageBudget,
        *,
        may_acknowledge: Callable[[], bool] | None,
        reaches: Callable[[str], bool] | None,
    ) -> None:
        """Prepare the call. If `may_acknowledge` returns False after a write, the call fails with UNAVAILABLE.

        `run` raises `WrongRegion` for a region that `reaches` accepts. The caller must then forward the call.
        """
        self._reaches = reaches
        self.first_message: grpc_wire.Message | None = None
        """The first request message, until the servicer has read another."""
        self._may_acknowledge = may_acknowledge
        self._stream = stream
        self.flow_control: FlowControl = stream
        self._method = method
        metadata = method.metadata
        self._limits = limits
        self._messages = RequestMessages(stream, limits, partial, in_pieces=method.in_pieces)
        self._refusal: grpc_wire.GrpcStatusError | None = None
        self._last: tuple[bytes, bytes | memoryview] | None = None
        """The final message, as a short prefix and a payload, which is held back to be sent with the trailers."""
        self._cancelled = False
        if request_id := stream.head.request_id:
            metadata = (*metadata, (_REQUEST_ID, request_id.decode()))
        self._metadata = metadata

    def run(self) -> Awaitable[None]:
        return self.cancellable(self._respond())

    async def cancellable(self, work: Awaitable[None]) -> None:
        """Await `work` until the call's deadline, its refusal or the loss of its client."""
        self._stream.on_lost = self._cancel
        try:
            if self._method.timeout_seconds is None:
                await work
            else:
                async with asyncio.timeout(self._method.timeout_seconds):
                    await work
        except TimeoutError:
            raise grpc_wire.GrpcStatusError(grpc_wire.DEADLINE_EXCEEDED, "Deadline Exceeded") from None
        except asyncio.CancelledError:
            if self._cancelled:
                self._stream.task.uncancel()
            if self._refusal is not None:
                raise self._refusal from None
            if not self._stream.gone:
                raise
        finally:
            self._stream.on_lost = None

    def can_forward(self, region: str) -> bool:
        """Return whether the call can begin again in another region."""
        is_at_start = self.first_message is not None and not self._stream.response_started
        return is_at_start and self._reaches is not None and self._reaches(region)

    def rewind(self) -> RequestMessages:
        """Return all request messages of a call that `can_forward` has accepted."""
        assert self.first_message is not None
        self._messages.unread(self.first_message)
        self.first_message = None
        return self._messages

    def _cancel(self) -> None:
        """Cancel the call's task, unless that task ended the stream itself and is about to finish."""
        if not self._cancelled and self._stream.task is not asyncio.current_task():
            self._cancelled = True
            self._stream.task.cancel()

    def refuse(self, refusal: grpc_wire.GrpcStatusError) -> None:
        """Cancel the call and end it with the status of `refusal`."""
        self._refusal = refusal
        self._cancel()

    def end(self, refusal: grpc_wire.GrpcStatusError) -> NoReturn:
        """End the call with the status of `refusal` from within its servicer.

        This raises CancelledError, because the servicer would handle an ordinary exception as its own.
        """
        self._refusal = refusal
        raise asyncio.CancelledError

    # Response

    async def _respond(self) -> None:
        stream = self._stream
        # The call does not refer to its context. Without a reference cycle, buffers are freed as soon as the servicer
        # finishes.
        context = DirectCallContext(self, self._metadata, stream.head.kept)
        try:
            request = (
                _RequestIterator(self._messages, self._method.decode, self)
                if self._method.many
                else await self._request()
            )
            replies = self._method.behavior(request, context)
            if not self._method.streams:
                self._last = self._encoded(await replies)
                may_acknowledge = self._may_acknowledge
                if may_acknowledge and not _READ_METHOD.search(stream.head.raw_path) and not may_acknowledge():
                    raise grpc_wire.GrpcStatusError(grpc_wire.UNAVAILABLE, NOT_ACKNOWLEDGED)
            elif isinstance(replies, CoroutineType):  # The servicer uses context.write().
                await replies
            else:
                await self._send_all(replies)
        except grpc.aio.AbortError:
            pass
        except ClientGone, grpc_wire.GrpcStatusError, WrongRegion:
            raise
        except Exception as error:
            logger.exception("A gRPC method failed", extra={"method": stream.head.raw_path.decode("latin-1")})
            context.set_code(context.code() or grpc.StatusCode.UNKNOWN)
            context.set_details(context.details() or f"Unexpected {type(error)}")
        finally:
            self._messages.close()
        code, trailing = context.code(), grpc_wire.encode_metadata(context.trailing)
        if self._last is not None and code in (None, grpc.StatusCode.OK):
            if not self._method.proxied:
                stream.served()
            if not context.details() and stream.try_send_response(
                _ENCODED_HEADERS, *self._last, _OK_TRAILERS + encode_literals(trailing)
            ):
                return
            if not stream.response_started:
                stream.send_head(_ENCODED_HEADERS)
            await stream.write_with_head(*self._last)
        status = grpc_wire.status_trailers((code or grpc.StatusCode.OK).value[0], context.details())
        await end_call(stream, [*status, *trailing])

    async def _request(self) -> Any:
        """Read and decode the request of a method that takes a single message."""
        message, decode = await self._messages.single(), self._method.decode
        self.first_message = message
        return message if decode is None else decode(message)

    async def _send_all(self, replies: AsyncGenerator[Any]) -> None:
        async with contextlib.aclosing(replies):
            async for reply in replies:
                await self.send(reply)

    def send_head(self, metadata: Iterable[tuple[str, str | bytes]]) -> None:
        self._stream.send_head([*RESPONSE_HEADERS, *grpc_wire.encode_metadata(metadata)])

    async def send(self, reply: Any, *, last: bool = False) -> None:
        """Send a response message, waiting while the client is not reading.

        A large `last` message also waits, because its servicer accounts for the memory until it has been sent.
        """
        stream = self._stream
        head, data = self._encoded(reply)
        if last and (not data or stream.takes(head, data)):
            self._last = head, data
            return
        try:
            if not stream.response_started:
                stream.send_head(_ENCODED_HEADERS)
            await stream.write_with_head(head, data)
        except ClientGone:
            raise asyncio.CancelledError from None

    def _encoded(self, reply: Any) -> tuple[bytes, bytes | memoryview]:
        """Serialize and frame a message as two buffers. The second is a large message's uncopied payload, or empty."""
        if isinstance(reply, ZeroCopyMessage):
            head, data = reply
        else:
            encode = self._method.encode
            head, data = reply if encode is None else encode(reply), b""
        size, limit = len(head) + len(data), self._limits.grpc_message_bytes
        if size > limit:
            self.end(
                grpc_wire.GrpcStatusError(
                    grpc_wire.RESOURCE_EXHAUSTED, f"the reply has {size} bytes, at most {limit} are allowed"
                )
            )
        prefix = grpc_wire.message_prefix(size)
        if size < COPY_THRESHOLD_BYTES:
            return prefix + head + data, b""
        return (prefix + head, data) if data else (prefix, head)
