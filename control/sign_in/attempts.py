"""The limit on failed sign-ins, shared by the console's forms, `/api/v1/token/` and STS.

An attempt holds one of a fixed number of slots in the shared cache for a minute. It takes the slot before the password
is checked, so parallel attempts cannot exceed the limit, and a successful one gives the slot back.
"""

from __future__ import annotations

import hashlib
import math
import time
import unicodedata
from collections.abc import Iterator
from contextlib import contextmanager
from ipaddress import IPv6Address, IPv6Network, ip_address
from typing import Final

from django.core.cache import cache
from django.http import HttpRequest

from control.sign_in.audit_events import report_failure
from control.sign_in.provider_calls import ProviderUnavailable
from dataplane.errors import AccessDenied, Unavailable
from dataplane.telemetry.auth_events import AuthKind

WINDOW_SECONDS: Final = 60
_MAX_NAME: Final = 256
PER_ADDRESS: Final = 10
PER_USER: Final = 30
"""The maximum number of failed attempts per user in the window.

It exceeds `PER_ADDRESS`, so that a single address cannot lock a user out.
"""


class TooManyAttempts(Exception):
    def __init__(self, wait_seconds: int, reason: str = "There were too many failed attempts to sign in.") -> None:
        super().__init__(f"{reason} Try again in {wait_seconds} second{'' if wait_seconds == 1 else 's'}.")
        self.reason = reason
        self.wait_seconds = wait_seconds


@contextmanager
def sign_in_attempt(request: HttpRequest, username: str, kind: AuthKind = AuthKind.SIGN_IN) -> Iterator[None]:
    """Apply `attempt_from` to the client's address as the listener reports it, and audit a failure."""
    try:
        with attempt_from(request.META.get("REMOTE_ADDR", ""), username):
            yield
    except Exception as error:
        is_safe = isinstance(error, AccessDenied | TooManyAttempts | Unavailable)  # Others may quote the input.
        report_failure(request, str(error) if is_safe else "The credentials were not accepted.", username, kind)
        raise


@contextmanager
def attempt_from(address: str, username: str) -> Iterator[None]:
    """Wrap the check of a password. The attempt counts as failed if the block raises. Raises `TooManyAttempts`."""
    slots = [_take_slot(f"address:{_network_of(address)}", PER_ADDRESS)]
    try:
        slots.append(_take_slot(f"user:{_name_digest(username)}", PER_USER))
    except TooManyAttempts:
        cache.delete(slots[0])
        raise
    try:
        yield
    except ProviderUnavailable:  # An outage of the directory must not lock local accounts out.
        _free_slots(slots)
        raise
    _free_slots(slots)


def _free_slots(slots: list[str]) -> None:
    for slot in slots:
        cache.delete(slot)


def _name_digest(username: str) -> str:
    """Return the same digest for all spellings that LDAP takes for one name, which ignores case and extra spaces."""
    visible = "".join(filter(str.isprintable, "".join(username.split())))[:_MAX_NAME]
    return hashlib.sha256(unicodedata.normalize("NFKC", visible).casefold().encode()).hexdigest()


def _take_slot(subject: str, limit: int) -> str:
    slots, now = [f"sign-in:{subject}:{number}" for number in range(limit)], time.time()
    free_at = cache.get_many(slots)
    for slot in slots:
        if slot not in free_at and cache.add(slot, now + WINDOW_SECONDS, WINDOW_SECONDS):
            return slot
    raise TooManyAttempts(max(1, math.ceil(min(free_at.values(), default=now + WINDOW_SECONDS) - now)))


def _network_of(client: str) -> str:
    """Return the client's address, or its /64 for IPv6, where one host has many."""
    try:
        address = ip_address(client)
    except ValueError:
        return "unknown"
    if not isinstance(address, IPv6Address):
        return str(address)
    return str(address.ipv4_mapped or IPv6Network((int(address), 64), strict=False))
