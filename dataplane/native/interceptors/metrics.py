"""Counts native calls by method and status. Only methods that exist get here, so the labels are bounded."""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache
from typing import Any, Final

import grpc

from dataplane.telemetry.metric_values import fast_inc, fast_observe
from dataplane.telemetry.metrics import NATIVE_REQUEST_SECONDS, NATIVE_REQUESTS

_NAMES: Final = {status.value[0]: status.name for status in grpc.StatusCode}
_LABEL_CACHE_SIZE: Final = 1024
_HTTP_STATUSES: Final = {
    "OK": 200,
    "CANCELLED": 200,  # This is how a client ends a stream.
    "UNAUTHENTICATED": 401,
    "PERMISSION_DENIED": 403,
    "NOT_FOUND": 404,
    **dict.fromkeys(("INTERNAL", "UNKNOWN", "UNAVAILABLE", "DATA_LOSS", "DEADLINE_EXCEEDED"), 500),
}


@lru_cache(_LABEL_CACHE_SIZE)
def _requests(method: str, code: str) -> Callable[[float], None]:
    return fast_inc(NATIVE_REQUESTS.labels(method, code))


@lru_cache(_LABEL_CACHE_SIZE)
def _seconds(method: str) -> Callable[[float], None]:
    return fast_observe(NATIVE_REQUEST_SECONDS.labels(method))


def count_call(method: str, code: str, seconds: float) -> None:
    _requests(method, code)(1)
    _seconds(method)(seconds)


def http_status(code: str) -> int:
    """Return the equivalent of a gRPC status."""
    return _HTTP_STATUSES.get(code, 400)


def status_name(code: Any, default: grpc.StatusCode = grpc.StatusCode.OK) -> str:
    """Return the name of a context's status code, which may be a `StatusCode`, its number, or unset."""
    if isinstance(code, grpc.StatusCode):
        return code.name
    return _NAMES.get(code, default.name) if code else default.name
