"""Rejects undecodable request messages with INVALID_ARGUMENT, without logging them.

gRPC decodes messages before any interceptor runs, and logs a failure as a server error with a traceback. The decoder
therefore returns a placeholder, which is later raised as an error inside the interceptor.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from functools import wraps
from typing import Any

from google.protobuf.message import DecodeError

from dataplane.errors import InvalidArgument
from dataplane.native.interceptors.metering import usage_of_call
from dataplane.native.zero_copy import ZeroCopyChunk, data_buffers


class _Undecodable:
    """A placeholder for a message that could not be decoded."""

    def __init__(self, size_bytes: int) -> None:
        self.size_bytes = size_bytes


def lenient_decoder(decode: Callable[..., Any] | None) -> Callable[..., Any] | None:
    """Wrap `decode` to return a placeholder on failure, which `require_decoded` and `CheckedMessages` turn into an
    error.
    """
    if decode is None:
        return None

    @wraps(decode)
    def decode_or_placeholder(data: Any) -> Any:
        try:
            return decode(data)
        except DecodeError:
            return _Undecodable(sum(map(len, data)) if isinstance(data, tuple) else len(data))

    return decode_or_placeholder


def require_decoded(message: Any) -> Any:
    if isinstance(message, _Undecodable):
        raise InvalidArgument("message", f"{message.size_bytes} bytes", "this is no message of the method's type")
    return message


class CheckedMessages:
    """The messages of an upload, whose data counts as received."""

    def __init__(self, messages: AsyncIterator[Any]) -> None:
        self._next = messages.__anext__
        self._usage = usage_of_call()

    def __aiter__(self) -> AsyncIterator[Any]:
        return self

    async def __anext__(self) -> Any:
        message = require_decoded(await self._next())
        if isinstance(message, ZeroCopyChunk) or hasattr(message, "data"):  # Reflection streams other messages.
            self._usage.received_bytes += sum(map(len, data_buffers(message)))
        return message
