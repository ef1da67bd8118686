"""The client of the request that is being served. Each API sets it, so that every audit entry has an address."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

type AddressLookup = Callable[[], str]
"""Returns the client's address. It is evaluated lazily, because few requests are audited."""

current_client: ContextVar[AddressLookup] = ContextVar("current_client", default=str)


def current_address() -> str:
    """Return the client's IP address, or "" outside a request."""
    return current_client.get()()[:64]


@contextmanager
def serving_client(address: AddressLookup) -> Iterator[None]:
    """Set the current client in a thread or task that outlives the request."""
    token = current_client.set(address)
    try:
        yield
    finally:
        current_client.reset(token)
