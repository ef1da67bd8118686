"""Converts servicer exceptions to gRPC statuses. Unexpected ones are logged and reported only as INTERNAL."""

from __future__ import annotations

import logging
from typing import Any, Final

import grpc
import grpc.aio

from dataplane.errors import DomainError
from dataplane.native.error_map import ERROR_NAME_KEY, status_of
from dataplane.native.interceptors.metrics import status_name
from dataplane.native.interceptors.request_id import REQUEST_ID_KEY, request_id

logger = logging.getLogger("dataplane.native.interceptors.errors")

_UNIMPLEMENTED: Final = grpc.StatusCode.UNIMPLEMENTED
MAX_DETAIL_CHARACTERS = 1000
"""The maximum length of the status details, which are sent in a header and may contain a long key."""


async def abort_with_error(error: Exception, method: str, context: Any) -> None:
    """Abort the call with the status for `error`. This always raises `AbortError`."""
    call_id = request_id.get()
    if isinstance(error, DomainError):
        trailers = ((REQUEST_ID_KEY, call_id), (ERROR_NAME_KEY, type(error).__name__))
        await context.abort(status_of(error), str(error)[:MAX_DETAIL_CHARACTERS], trailers)
    elif status_name(context.code()) == _UNIMPLEMENTED.name:
        # Third-party services are only partly implemented. The generated code sets this status for the other methods.
        await context.abort(_UNIMPLEMENTED, f"{method} is not served.", ((REQUEST_ID_KEY, call_id),))
    else:
        logger.error("gRPC call failed", exc_info=error, extra={"method": method, "request_id": call_id})
        details = f"Internal error; the node's log has it under request id {call_id}."
        await context.abort(grpc.StatusCode.INTERNAL, details, ((REQUEST_ID_KEY, call_id),))
