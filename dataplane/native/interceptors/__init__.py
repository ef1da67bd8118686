"""Interceptors that add request ids, metrics, usage, error translation and decoding to every native call."""

from __future__ import annotations

from typing import Any

import grpc.aio

from dataplane.native.interceptors.call_wrapper import NativeInterceptor
from dataplane.native.interceptors.metering import CallMetering


def native_interceptors(metering: CallMetering | None = None) -> list[grpc.aio.ServerInterceptor[Any, Any]]:
    """Return the server's interceptors. They are combined into one, because each layer slows down small calls."""
    return [NativeInterceptor(metering)]
