"""Defines a prepared request, and the simulated user whose connections stay open between requests."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Hashable
from contextlib import AsyncExitStack
from typing import Any, Protocol


class WrongAnswer(Exception):
    """A server's answer is not the expected one. The message describes both."""


class Client:
    """The connections of one user."""

    def __init__(self) -> None:
        self._connections: dict[Hashable, Any] = {}
        self.closing = AsyncExitStack()

    async def connection[T](self, key: Hashable, connect: Callable[[], Awaitable[T]]) -> T:
        if key not in self._connections:
            self._connections[key] = await connect()
        found: T = self._connections[key]
        return found

    def forget(self, key: Hashable) -> None:
        self._connections.pop(key, None)


class Request(Protocol):
    """A request that is already encoded and signed. Only `send` is timed."""

    async def connect(self, client: Client) -> object: ...

    async def send(self, client: Client) -> Any:
        """Send the request, and return the whole answer."""
        ...

    def check(self, answer: Any) -> None:
        """Raise `WrongAnswer` unless the answer is the expected one."""
        ...


def require_text(text: str, found: bytes) -> None:
    if text.encode() not in found:
        raise WrongAnswer(f"expected {text!r} in {found[:400]!r}")
