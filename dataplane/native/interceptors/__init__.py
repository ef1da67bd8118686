"""Interceptors that add request ids, metrics, error translation and decoding to every native call."""

from __future__ import annotations

from typing import Any

import grpc.aio

from dataplane.native.interceptors.call_wrapper import NativeInterceptor


def native_interceptors() -> list[grpc.aio.ServerInterceptor[Any, Any]]:
    """Return the server's interceptors. They are combined into one, because each layer slows down small calls."""
    return [NativeInterceptor()]
