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

from dataplane.errors import WrongRegion
from dataplane.native.interceptors.decoding import CheckedMessages, lenient_decoder, require_decoded
from dataplane.native.interceptors.errors import abort_with_error
from dataplane.native.interceptors.failure_log import log_failed_call
from dataplane.native.interceptors.metering import CallMetering, CallUsage, current_usage
from dataplane.native.interceptors.metrics import count_call, status_name
from dataplane.native.interceptors.request_id import REQUEST_ID_KEY, choose_request_id, request_id
from dataplane.native.zero_copy import wrap_deserializer, wrap_serializer
from dataplane.runtime.tracebacks import drop_tracebacks
from dataplane.telemetry.traffic import TrafficCounter
from dataplane.usage.meter import UsageMeter

Handler = Any
"""An alias for `grpc.RpcMethodHandler`, which has no usable type annotations."""


class NativeInterceptor(grpc.aio.ServerInterceptor):  # type: ignore[type-arg]
    def __init__(self, metering: CallMetering | None = None) -> None:
        self._metering = metering or CallMetering(UsageMeter(), TrafficCounter(lambda: None))

    async def intercept_service(
        self,
        continuation: Callable[[grpc.HandlerCallDetails], Awaitable[Handler]],
        handler_call_details: grpc.HandlerCallDetails,
    ) -> Handler:
        handler = await continuation(handler_call_details)
        if handler is None:  # gRPC responds to an unknown method with UNIMPLEMENTED.
            return None
        method = str(handler_call_details.method)
        codecs = (
            lenient_decoder(wrap_deserializer(handler.request_deserializer)),
            wrap_serializer(handler.response_serializer),
        )
        if handler.unary_unary:
            return grpc.unary_unary_rpc_method_handler(
                _wrap_unary(handler.unary_unary, method, require_decoded, self._metering), *codecs
            )
        if handler.stream_unary:
            return grpc.stream_unary_rpc_method_handler(
                _wrap_unary(handler.stream_unary, method, CheckedMessages, self._metering), *codecs
            )
        if handler.unary_stream:
            return grpc.unary_stream_rpc_method_handler(
                _wrap_streaming(handler.unary_stream, method, require_decoded, self._metering), *codecs
            )
        return grpc.stream_stream_rpc_method_handler(
            _wrap_streaming(handler.stream_stream, method, CheckedMessages, self._metering), *codecs
        )


def _wrap_unary(
    behavior: Callable[[Any, Any], Awaitable[Any]], method: str, check: Callable[[Any], Any], metering: CallMetering
) -> Callable[[Any, Any], Awaitable[Any]]:
    async def call(request: Any, context: Any) -> Any:
        usage = _begin(context, metering)
        try:
            reply = await behavior(check(request), context)
        except BaseException as error:
            await _fail(method, context, usage, metering, error)
            raise
        finally:
            metering.running.remove(usage)
        _count(method, _status(context), usage, metering)
        return reply

    return call


def _wrap_streaming(
    behavior: Callable[[Any, Any], Any], method: str, check: Callable[[Any], Any], metering: CallMetering
) -> Callable[[Any, Any], Any]:
    if inspect.iscoroutinefunction(behavior):  # It streams with context.write().
        return _wrap_unary(behavior, method, check, metering)

    async def call(request: Any, context: Any) -> AsyncIterator[Any]:
        usage = _begin(context, metering)
        try:
            async for reply in behavior(check(request), context):
                yield reply
        except BaseException as error:
            await _fail(method, context, usage, metering, error)
            raise
        finally:
            metering.running.remove(usage)
        _count(method, _status(context), usage, metering)

    return call


_SUCCEEDED: Final = grpc.StatusCode.OK.name


def _begin(context: Any, metering: CallMetering) -> CallUsage:
    """Assign the request id and start metering. Must run in the call's own task, before the servicer."""
    call_id = choose_request_id(context.invocation_metadata() or ())
    request_id.set(call_id)
    context.set_trailing_metadata(((REQUEST_ID_KEY, call_id),))
    usage = CallUsage()
    current_usage.set(usage)
    metering.running.add(usage)
    return usage


def _status(context: Any) -> str:
    """Return the status of a call whose servicer returned normally."""
    code = context.code()
    return _SUCCEEDED if code is None else status_name(code)


def _count(method: str, code: str, usage: CallUsage, metering: CallMetering) -> None:
    seconds = time.monotonic() - usage.began
    count_call(method, code, seconds)
    metering.finish(usage, method, code, seconds)


async def _fail(method: str, context: Any, usage: CallUsage, metering: CallMetering, error: BaseException) -> None:
    """Record the metrics of a failed call. If the error has no status yet, set one, which raises `AbortError`."""
    if isinstance(error, WrongRegion) and hasattr(context, "can_forward") and context.can_forward(error.region):
        return  # The listener forwards the call, and the other region records it.
    try:
        if isinstance(error, Exception) and not isinstance(error, grpc.aio.AbortError):
            await abort_with_error(error, method, context)
    finally:
        drop_tracebacks(error)
        if isinstance(error, asyncio.CancelledError):
            code = grpc.StatusCode.CANCELLED.name
        else:
            code = status_name(context.code(), grpc.StatusCode.UNKNOWN)
        _count(method, code, usage, metering)
        log_failed_call(method, code, error)
