"""Finds the handlers that the operation table names."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from importlib import import_module

from s3gateway.http.response import Response
from s3gateway.operations.call import Call
from s3gateway.routing.spec import Operation

Handler = Callable[[Call], Awaitable[Response]]


def load_handlers(operations: Sequence[Operation]) -> dict[str, Handler]:
    """Map operation names to handlers. Raises `ImportError` or `AttributeError` if a declared handler is missing."""
    handlers: dict[str, Handler] = {}
    for row in operations:
        if row.module:
            module, _, function = row.handler.partition(":")
            handlers[row.name] = getattr(import_module(module), function)
    return handlers
