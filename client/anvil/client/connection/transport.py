"""Makes gRPC calls to the native API and translates their errors to `AnvilError`.

All code here runs in one event loop: the caller's, or the background loop of the blocking client.
"""

from __future__ import annotations

import asyncio
import os
import secrets
import weakref
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final, TypeVar

import grpc
import grpc.aio
from google.protobuf.message import Message

from anvil.client import protocol as pb
from anvil.client.connection.bearer import BearerAuth, CallMetadata, proof_of_secret
from anvil.client.connection.channels import ChannelPool
from anvil.client.connection.config import ConnectionConfig, trusted_certificates
from anvil.client.connection.first_status import FirstStatus
from anvil.client.connection.methods import GET_ACCESS_TOKEN, Method
from anvil.client.errors import AnvilError, TimedOut, error_from_status

Q = TypeVar("Q", bound=Message)
R = TypeVar("R")

_END: Final[Any] = vars(grpc.aio)["EOF"]  # gRPC's type stubs do not declare EOF.


class GrpcTransport:
    """A gRPC transport that connects on the first call. `timeout` is the number of seconds that a stream may stall."""

    def __init__(self, access: ConnectionConfig, scopes: Sequence[str], ca_file: Path | None, timeout: float) -> None:
        if scopes and (access.token or access.session_token):
            raise ValueError("scopes need a client_id and client_secret that are not temporary")
        if ca_file and not access.tls:
            raise ValueError("ca_file is for endpoints with https://")
        self._access = access
        self._scopes = tuple(scopes)
        self._credentials = (
            grpc.ssl_channel_credentials(trusted_certificates(ca_file, os.environ)) if access.tls else None
        )
        self.timeout = timeout
        self._loop: asyncio.AbstractEventLoop | None = None
        self._channels: ChannelPool | None = None
        self._bearer: BearerAuth
        self.closed = False

    async def call(self, method: Method[Q, R], request: Q, timeout: float) -> R:
        return await self._call(method, request, timeout, await self.metadata())

    def upload(self, method: Method[Q, R], *, apart: bool = False) -> UploadCall[Q, R]:
        """Return a client-streaming call. With `apart`, it uses its own connection if the pool's limit allows."""
        return UploadCall(self, method, apart)

    def download(
        self, method: Method[Q, R], request: Q, timeout: float | None = None, *, apart: bool = False
    ) -> DownloadCall[Q, R]:
        return DownloadCall(self, method, request, timeout or self.timeout, apart)

    async def access_token(self, scopes: Sequence[str]) -> pb.GetAccessTokenResponse:
        """Request an access token. The call is authenticated only by the credential in the message."""
        access = self._access
        if not access.client_id:
            raise ValueError("tokens are made from client_id and client_secret, and this client has neither")
        request = pb.GetAccessTokenRequest(
            client_id=access.client_id, client_secret=proof_of_secret(access, scopes), scopes=scopes
        )
        return await self._call(GET_ACCESS_TOKEN, request, self.timeout, CallMetadata([_request_id()]))

    async def refused(self) -> bool:
        """Handle a rejected call, and return whether a retry would use a new token."""
        return self._channels is not None and self._bearer.refused()

    @property
    def connected(self) -> bool:
        return self._channels is not None

    async def disconnect(self) -> None:
        """Close the connections and cancel all calls."""
        channels, self._channels = self._channels, None
        if channels is not None and self._loop is asyncio.get_running_loop():
            await channels.close()

    def channels(self) -> ChannelPool:
        """Return the connection pool for the running event loop. A client that outlives its loop reconnects."""
        if self.closed:
            raise RuntimeError("this client is closed")
        loop = asyncio.get_running_loop()
        if self._channels is None or self._loop is not loop:
            self._loop = loop
            self._bearer = BearerAuth(self._access, self._scopes, self.access_token)
            self._channels = ChannelPool(self._access.target, self._credentials)
        return self._channels

    async def metadata(self) -> CallMetadata:
        """Return the metadata for a call: its authorization and a new request ID.

        The client generates the ID so that an error has one even without a response. It comes last so that nodes need
        not parse the unchanged headers before it again.
        """
        self.channels()
        return CallMetadata([*await self._bearer.metadata(), _request_id()])

    async def _call(self, method: Method[Q, R], request: Q, timeout: float, metadata: CallMetadata) -> R:
        with translate_errors(metadata):
            call = self.channels().begin("unary_unary", method, request, timeout=timeout, metadata=metadata)
            response: R = await call
            return response


class _Stream:
    """A streaming call that starts on first use and ends with the last message or `cancel`."""

    def __init__(self, transport: GrpcTransport, timeout: float, apart: bool) -> None:
        self._transport = transport
        self._timeout = timeout
        self._dedicated = apart
        self._metadata = CallMetadata()
        self._call: Any = None

    def _begin(self, kind: str, method: Method[Any, Any], *request: Any) -> Any:
        channels = self._transport.channels()
        self._call = call = channels.begin(kind, method, *request, apart=self._dedicated, metadata=self._metadata)
        # Cancel an abandoned call in its own event loop, to which gRPC objects are bound.
        finalizer = weakref.finalize(self, _cancel_in, asyncio.get_running_loop(), call)
        finalizer.atexit = False
        return call

    async def cancel(self) -> None:
        if self._call is not None:
            self._call.cancel()

    def _stalled(self) -> TimedOut:
        self._call.cancel()
        return TimedOut(f"nothing moved for {self._timeout:g} s", request_id=dict(self._metadata)["x-request-id"])


class UploadCall[Q: Message, R](_Stream):
    def __init__(self, transport: GrpcTransport, method: Method[Q, R], apart: bool) -> None:
        super().__init__(transport, transport.timeout, apart)
        self._method = method
        self._first_status = FirstStatus()

    async def write(self, message: Q) -> bool:
        """Send a message. Return False if the server has already responded, in which case `answer` has the result."""
        if self._call is None:
            self._metadata = await self._transport.metadata()
            self._begin("stream_unary", self._method).add_done_callback(self._first_status.keep)
        try:
            async with asyncio.timeout(self._timeout):
                await self._call.write(message)
        except TimeoutError:
            raise self._stalled() from None
        except grpc.aio.AioRpcError, asyncio.InvalidStateError:
            return False
        return not self._call.done()

    async def finish(self, message: Q) -> R:
        """Send the last message and return the server's response."""
        if await self.write(message):
            await self._call.done_writing()
        return await self.answer()

    async def answer(self) -> R:
        with translate_errors(self._metadata):
            try:
                async with asyncio.timeout(self._timeout):
                    response: R = await self._call
                    return response
            except TimeoutError:
                raise self._stalled() from None
            except grpc.aio.AioRpcError as error:
                raise self._first_status.in_place_of(error) from None


class DownloadCall[Q: Message, R](_Stream):
    """A server-streaming call. `ended` is true once the server has completed the stream."""

    ended = False

    def __init__(self, transport: GrpcTransport, method: Method[Q, R], request: Q, timeout: float, apart: bool) -> None:
        super().__init__(transport, timeout, apart)
        self._method = method
        self._request = request

    async def read(self, most: int = 1) -> Sequence[R]:
        """Return up to `most` messages. The result is empty after the end of the stream or after `cancel`."""
        if self._call is None:
            self._metadata = await self._transport.metadata()
            self._begin("unary_stream", self._method, self._request)
        messages: list[R] = []
        try:
            with translate_errors(self._metadata):
                while len(messages) < most:
                    async with asyncio.timeout(self._timeout):
                        message = await self._call.read()
                    if message is _END:
                        self.ended = True
                        break
                    messages.append(message)
        except TimeoutError:
            raise self._stalled() from None
        except asyncio.CancelledError:
            task = asyncio.current_task()
            if task is None or task.cancelling():
                raise
        except AnvilError:
            if not messages:  # Otherwise the next read raises the error.
                raise
        return messages


def _request_id() -> tuple[str, str]:
    return "x-request-id", secrets.token_hex(8).upper()


@contextmanager
def translate_errors(metadata: CallMetadata) -> Iterator[None]:
    """Translate gRPC errors to `AnvilError`. `metadata` is the call's metadata, which provides the request ID."""
    try:
        yield
    except grpc.aio.AioRpcError as error:
        received: Any = error.trailing_metadata() or ()
        trailers = {name: value for name, value in received if isinstance(value, str)}
        raise error_from_status(
            error.code().name, error.details() or "", trailers, dict(metadata)["x-request-id"]
        ) from None


def _cancel_in(loop: asyncio.AbstractEventLoop, call: Any) -> None:
    if not loop.is_closed():
        loop.call_soon_threadsafe(call.cancel)
