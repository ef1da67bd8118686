"""Sends encoded gRPC calls, and checks their answers."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

import grpc
from google.protobuf.descriptor import MethodDescriptor
from google.protobuf.message_factory import GetMessageClass

from benchmarks.sweep.client import Client, WrongAnswer, require_text
from benchmarks.sweep.servers import Server

_OPTIONS = (
    ("grpc.use_local_subchannel_pool", 1),  # Each client has a connection of its own.
    ("grpc.enable_http_proxy", 0),
    ("grpc.enable_retries", 0),
    ("grpc.max_receive_message_length", -1),
)


def open_channel(api: Any, server: Server) -> Any:
    """Return a channel of `grpc` or of `grpc.aio`."""
    if server.authority is None:
        return api.insecure_channel(server.target.host, _OPTIONS)
    return api.secure_channel(server.target.host, grpc.ssl_channel_credentials(server.authority.read_bytes()), _OPTIONS)


@dataclass(frozen=True, slots=True)
class GrpcCall:
    server: Server
    method: MethodDescriptor
    messages: Sequence[bytes]
    token: str
    text: str = ""
    """The text that the answer must contain, in the text format of Protocol Buffers."""
    verify: Callable[[list[Any]], None] | None = None
    """A further check of the answer's messages."""
    endless: bool = False
    """Whether the answer is an endless stream, which is cancelled when `text` has arrived."""

    async def connect(self, client: Client) -> Any:
        return await client.connection("grpc", partial(self._open, client))

    async def send(self, client: Client) -> list[bytes]:
        call = self._start(await self.connect(client))
        try:
            if not self.method.server_streaming:
                return [await call]
            received = []
            async for message in call:
                received.append(message)
                if self.endless and self.text in str(self._parse([message])[0]):
                    call.cancel()
                    break
        except grpc.aio.AioRpcError as error:
            raise WrongAnswer(f"{self.method.name} failed with {error.code().name}: {error.details()}") from None
        return received

    def check(self, answer: list[bytes]) -> None:
        messages = self._parse(answer)
        if self.text:
            require_text(self.text, "".join(map(str, messages)).encode())
        if self.verify:
            self.verify(messages)

    def run(self, channel: grpc.Channel) -> Any:
        """Make a call that has one answer on a blocking channel, and return the answer."""
        try:
            return self._parse([self._start(channel)])[0]
        except grpc.RpcError as error:
            raise WrongAnswer(f"{self.method.name} failed with {error.code().name}: {error.details()}") from None

    async def _open(self, client: Client) -> Any:
        channel = await client.closing.enter_async_context(open_channel(grpc.aio, self.server))
        await channel.channel_ready()
        return channel

    def _start(self, channel: Any) -> Any:
        method = self.method
        kind = "_".join("stream" if each else "unary" for each in (method.client_streaming, method.server_streaming))
        start = getattr(channel, kind)(f"/{method.containing_service.full_name}/{method.name}")
        metadata = (("authorization", f"Bearer {self.token}"),) if self.token else ()
        return start(iter(self.messages) if method.client_streaming else self.messages[0], metadata=metadata)

    def _parse(self, messages: list[bytes]) -> list[Any]:
        return list(map(GetMessageClass(self.method.output_type).FromString, messages))
