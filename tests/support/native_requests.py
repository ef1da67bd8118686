"""Generates a request for every native API method from its descriptor, so new methods are tested automatically."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

from google.protobuf.descriptor import FieldDescriptor, MethodDescriptor
from google.protobuf.message import DecodeError, Message
from google.protobuf.message_factory import GetMessageClass

from anvil_http.grpc.calls import ServicerRegistry
from dataplane.errors import DomainError
from dataplane.native.services import NativeService
from dataplane.native.v1 import (
    buckets_pb2,
    leases_pb2,
    links_pb2,
    objects_pb2,
    personaldb_pb2,
    search_pb2,
    streams_pb2,
    uploads_pb2,
    watch_pb2,
)

FILES: Final = (
    buckets_pb2, leases_pb2, links_pb2, objects_pb2, personaldb_pb2, search_pb2, streams_pb2, uploads_pb2, watch_pb2
)  # fmt: skip
METHODS: Final[Mapping[str, MethodDescriptor]] = {
    method.full_name.removeprefix("anvil.v1."): method
    for file in FILES
    for service in file.DESCRIPTOR.services_by_name.values()
    for method in service.methods
}
TEXTS: Final = {
    "bucket": "photos",
    "source_bucket": "photos",
    "key": "here",
    "keys": "here",
    "source_key": "here",
    "target_key": "here",
    "name": "here",
    "stream": "stream",
    "etag": "0" * 32,
    "reason": "",
}


def fill(message: Any, upload_id: str) -> Any:
    """What the owner would ask, as far as names tell; everything else keeps its default."""
    for field in message.DESCRIPTOR.fields:
        if field.message_type is not None:
            if field.name in ("header", "objects", "parts"):
                part = getattr(message, field.name)
                fill(part.add() if field.is_repeated else part, upload_id)
        elif field.name == "upload_id":
            message.upload_id = upload_id
        elif field.name in ("number", "token") and field.type != FieldDescriptor.TYPE_STRING:
            setattr(message, field.name, 1)
        elif field.name == "ttl_seconds":
            message.ttl_seconds = 30
        elif field.name == "data" and "stream" in message.DESCRIPTOR.fields_by_name:
            message.data = b"record"
        elif field.name == "last":
            message.last = True
        elif field.name in TEXTS and field.type == FieldDescriptor.TYPE_STRING:
            if field.is_repeated:
                getattr(message, field.name).append(TEXTS[field.name])
            else:
                setattr(message, field.name, TEXTS[field.name])
    return message


def request_of(method: MethodDescriptor, upload_id: str) -> Message:
    message = fill(GetMessageClass(method.input_type)(), upload_id)
    if method.containing_service.name == "BucketService" and hasattr(message, "name"):
        message.name = "photos"
    return message  # type: ignore[no-any-return]


class _Enough(Exception):
    """The call has begun to answer; a watch would go on for ever."""


class _Call:
    """Of the bucket's owner."""

    def invocation_metadata(self) -> tuple[tuple[str, str], ...]:
        return (("authorization", "Bearer OWNER:secret"),)

    async def write(self, message: Message) -> None:
        message.SerializeToString()
        if "Watch" in message.DESCRIPTOR.name:
            raise _Enough

    def set_code(self, _code: Any) -> None:
        """By what is not served."""
        raise _Enough

    async def abort(self, *_: Any) -> None:
        raise _Enough


def ask_any(
    methods: Sequence[MethodDescriptor], data: bytes, services: Callable[[], Awaitable[Sequence[NativeService]]]
) -> None:
    """The first byte chooses the call, the rest is its message. What is wrong with it may only be a `DomainError`."""
    method: Any = methods[(data or b"\0")[0] % len(methods)]
    try:
        message: Any = GetMessageClass(method.input_type).FromString(data[1:])
    except DecodeError:
        return
    with suppress(DomainError, _Enough):
        asyncio.run(_ask(method, message, services))


async def _ask(method: Any, message: Any, services: Callable[[], Awaitable[Sequence[NativeService]]]) -> None:
    servicers: Any = ServicerRegistry([])
    for service in await services():
        service.add_to(servicers)
    handler = await servicers.find(f"/{method.containing_service.full_name}/{method.name}")
    kind = "_".join("stream" if many else "unary" for many in (method.client_streaming, method.server_streaming))
    replies = getattr(handler, kind)(_only(message) if method.client_streaming else message, _Call())
    if hasattr(replies, "__aiter__"):
        async for reply in replies:
            reply.SerializeToString()
    elif (reply := await replies) is not None:
        reply.SerializeToString()


async def _only(message: Any) -> AsyncIterator[Any]:
    yield message
