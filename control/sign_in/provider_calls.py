"""Keeps an unresponsive identity provider from blocking the node, and names the ways in which calls fail."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from django.db import connections

from control.services.accounts.external_users import ExternalPerson
from dataplane.errors import Refused, Unavailable

MAX_CONCURRENT_CALLS: Final = 8


class ProviderUnavailable(Unavailable):
    """The provider is unreachable or misconfigured. This does not count as a failed attempt to sign in."""


class RefreshRefused(Refused):
    """The provider refuses a person's refresh token, but does not say that it is revoked."""


class AccountEnded(Refused):
    """The directory shows a person's account as disabled or expired."""

    def __init__(self, attributes: list[str]) -> None:
        super().__init__(f"The account has ended by {' and '.join(attributes)}.")
        self.attributes = attributes


class StatusUnknown(Refused):
    """The directory shows a person and their groups, but not whether their account has ended."""

    def __init__(self, reason: str, person: ExternalPerson) -> None:
        super().__init__(reason)
        self.person = person


class CallLimit:
    """Limits the number of threads in this process that wait for one provider."""

    def __init__(self, provider: str) -> None:
        self._provider = provider
        self._slots = threading.Semaphore(MAX_CONCURRENT_CALLS)

    @contextmanager
    def slot(self) -> Iterator[None]:
        """Wrap calls to the provider. Raises `ProviderUnavailable` immediately if all slots are taken."""
        if not self._slots.acquire(blocking=False):
            raise ProviderUnavailable(f"Too many sign-ins are waiting for {self._provider}. Try again in a moment.")
        try:
            # S3 requests look up credentials through the same connection pool, so do not hold on to a connection.
            for connection in connections.all(initialized_only=True):
                if not connection.in_atomic_block:
                    connection.close()
            yield
        finally:
            self._slots.release()
