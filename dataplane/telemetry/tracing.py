"""The interface for distributed tracing. The default `tracer` does nothing, and exporting processes replace it."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import AbstractContextManager, nullcontext
from typing import Any

SpanAttributes = Mapping[str, str | int]

PARENT = "trace"
"""The field of a peer message that carries the parent span.

Only a request's first message counts, and older releases ignore it.
"""

_NO_SPAN = nullcontext()


class Tracer:
    """A no-op tracer. Its methods refer to the request that the current task serves, and do nothing without one."""

    is_on = False
    """Whether tracing is enabled, so that callers can skip their own preparation if it is not."""

    def request(self, name: str, traceparent: str | None) -> AbstractContextManager[object]:
        """Open the span of an incoming request.

        `traceparent` is the caller's W3C trace context. "" starts a new trace, and None disables spans.
        """
        return _NO_SPAN

    def is_traced(self) -> bool:
        """Return whether the request is sampled and still running. Check this before computing costly attributes."""
        return False

    def describe(self, name: str, attributes: SpanAttributes, *, failed: bool) -> None:
        """Update the name, attributes and status of the request's span."""

    def step(self, name: str, *, drive: str = "", peer: str = "") -> AbstractContextManager[object]:
        """Open a child span for work on a local drive, or on the peer with the given id."""
        return _NO_SPAN

    def trace_future(self, name: str, future: asyncio.Future[Any]) -> None:
        """Start a child span that ends when `future` completes."""

    def past(self, name: str, seconds: float, attributes: SpanAttributes) -> None:
        """Record a child span that lasted `seconds` and ends now."""

    def parent(self) -> Mapping[str, str]:
        """Return the fields to add to a peer message so that the peer's spans join this request's trace."""
        return {}

    def leave(self) -> None:
        """Detach the current task from the request that started it, because it also serves other requests."""


tracer = Tracer()
"""The tracer of this process. Always access it as `tracing.tracer`, because it can be replaced."""
