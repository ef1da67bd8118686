"""The interceptor that wraps every native call, unary or streaming.

This is the only place that distinguishes gRPC's four kinds of handlers.
"""

from __future__ import annotations

import asyncio
import inspect
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any, Final

import grpc
import grpc.aio

from dataplane.native.interceptors.decoding import CheckedMessages, checked, forgiving
from dataplane.native.interceptors.errors import answer_error
from dataplane.native.interceptors.metrics import count_call, name_of
from dataplane.native.interceptors.request_id import REQUEST_ID_KEY, choose_request_id, request_id
from dataplane.native.zero_copy import deserializer_of, serializer_of

Handler = Any
"""An alias for `grpc.RpcMethodHandler`, which has no usable type annotations."""


class NativeInterceptor(grpc.aio.ServerInterceptor):  # type: ignore[type-arg]
    async def intercept_service(
        self,
        continuation: Callable[[grpc.HandlerCallDetails], Awaitable[Handler]],
        handler_call_details: grpc.HandlerCallDetails,
    ) -> Handler:
        handler = await continuation(handler_call_details)
        if handler is None:  # gRPC responds to an unknown method with UNIMPLEMENTED.
            return None
        method = str(handler_call_details.method)
        codecs = (forgiving(deserializer_of(handler.request_deserializer)), serializer_of(handler.response_serializer))
        if handler.unary_unary:
            return grpc.unary_unary_rpc_method_handler(_one(handler.unary_unary, method, checked), *codecs)
        if handler.stream_unary:
            return grpc.stream_unary_rpc_method_handler(_one(handler.stream_unary, method, CheckedMessages), *codecs)
        if handler.unary_stream:
            return grpc.unary_stream_rpc_method_handler(_many(handler.unary_stream, method, checked), *codecs)
        return grpc.stream_stream_rpc_method_handler(_many(handler.stream_stream, method, CheckedMessages), *codecs)


def _one(
    behaviour: Callable[[Any, Any], Awaitable[Any]], method: str, check: Callable[[Any], Any]
) -> Callable[[Any, Any], Awaitable[Any]]:
    async def call(request: Any, context: Any) -> Any:
        began = _begin(context)
        try:
            reply = await behaviour(check(request), context)
        except BaseException as error:
            await _fail(method, context, began, error)
            raise
        _count(method, context, began)
        return reply

    return call


def _many(behaviour: Callable[[Any, Any], Any], method: str, check: Callable[[Any], Any]) -> Callable[[Any, Any], Any]:
    if inspect.iscoroutinefunction(behaviour):  # It streams with context.write().
        return _one(behaviour, method, check)

    async def call(request: Any, context: Any) -> AsyncIterator[Any]:
        began = _begin(context)
        try:
            async for reply in behaviour(check(request), context):
                yield reply
        except BaseException as error:
            await _fail(method, context, began, error)
            raise
        _count(method, context, began)

    return call


_SUCCEEDED: Final = grpc.StatusCode.OK.name


def _begin(context: Any) -> float:
    """Assign the request id and return the start time. Must run in the call's own task, before the servicer."""
    made = choose_request_id(context.invocation_metadata() or ())
    request_id.set(made)
    context.set_trailing_metadata(((REQUEST_ID_KEY, made),))
    return time.monotonic()


def _count(method: str, context: Any, began: float) -> None:
    """Record the metrics of a call whose servicer returned normally."""
    code = context.code()
    count_call(method, _SUCCEEDED if code is None else name_of(code), time.monotonic() - began)


async def _fail(method: str, context: Any, began: float, error: BaseException) -> None:
    """Record the metrics of a failed call. If the error has no status yet, set one, which raises `AbortError`."""
    try:
        if isinstance(error, Exception) and not isinstance(error, grpc.aio.AbortError):
            await answer_error(error, method, context)
    finally:
        if isinstance(error, asyncio.CancelledError):
            code = grpc.StatusCode.CANCELLED.name
        else:
            code = name_of(context.code(), grpc.StatusCode.UNKNOWN)
        count_call(method, code, time.monotonic() - began)
