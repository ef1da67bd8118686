"""Queues sign-ins and requests for tokens in memory, so that authentication never waits for the audit trail.

Anyone can cause such events, so they are rate-limited. Those above a limit are counted and reported as one event.
"""

from __future__ import annotations

import enum
import threading
import time
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Final, NamedTuple

from dataplane.telemetry.current_client import current_address

ACTION_PREFIX: Final = "auth."
ANONYMOUS: Final = "anonymous"
VARIOUS: Final = "various"
WINDOW_SECONDS: Final = 60
MAX_QUEUED: Final = 10_000


class AuthKind(enum.StrEnum):
    SIGN_IN = "sign_in"
    REST_TOKEN = "rest_token"  # noqa: S105 - not a secret
    NATIVE_TOKEN = "native_token"  # noqa: S105 - not a secret
    ICEBERG_TOKEN = "iceberg_token"  # noqa: S105 - not a secret
    STS = "sts"


class EventLimits(NamedTuple):
    """The numbers of events of one action that a process records in a window."""

    per_source: int
    total: int


FAILURE_LIMITS: Final = EventLimits(per_source=10, total=60)
SUCCESS_LIMITS: Final = EventLimits(per_source=120, total=1_200)


@dataclass(frozen=True, slots=True)
class AuthEvent:
    kind: AuthKind
    failed: bool = False
    actor: str = ANONYMOUS
    target: str = ""
    tenant: str = ""
    claimed_name: str = field(default="", repr=False)
    """The user name or access key of a failed attempt. It may be a password that was typed into the wrong field."""
    request_id: str = ""
    details: Mapping[str, str | int] = field(default_factory=dict)
    address: str = field(default_factory=current_address)
    occurred_at: datetime = field(default_factory=lambda: datetime.now(UTC))

    @property
    def action(self) -> str:
        return f"{ACTION_PREFIX}{self.kind}{'_failed' if self.failed else ''}"


class _Source(NamedTuple):
    """The events that share a limit. With the default values, it stands for all events of an action."""

    kind: AuthKind
    failed: bool
    actor: str = VARIOUS
    tenant: str = ""
    address: str = ""


class AuthEventQueue:
    """A thread-safe queue whose memory is bounded even if it is never drained."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._lock = threading.Lock()
        self._events: list[AuthEvent] = []
        self._window_end = 0.0
        self._accepted: Counter[_Source] = Counter()
        self._omitted: Counter[_Source] = Counter()

    def add(self, event: AuthEvent) -> None:
        limits = FAILURE_LIMITS if event.failed else SUCCESS_LIMITS
        action = _Source(event.kind, event.failed)
        source = _Source(event.kind, event.failed, event.actor, event.tenant, event.address)
        with self._lock:
            self._advance_window()
            if (
                self._accepted[source] < limits.per_source
                and self._accepted[action] < limits.total
                and len(self._events) < MAX_QUEUED
            ):
                self._accepted.update((source, action))
                self._events.append(event)
            else:
                self._omitted[source if source in self._accepted else action] += 1

    def drain(self, *, final: bool = False) -> list[AuthEvent]:
        """Remove and return the queued events. `final` ends the current window, so that its counts are included."""
        with self._lock:
            events, self._events = self._events, []
            if final:
                self._window_end = 0.0
            self._advance_window()
            events += self._events
            self._events = []
        return events

    def _advance_window(self) -> None:
        now = self._clock()
        if now < self._window_end or len(self._events) >= MAX_QUEUED:
            return
        self._events += (
            AuthEvent(**source._asdict(), details={"omitted_events": count}) for source, count in self._omitted.items()
        )
        self._omitted.clear()
        self._accepted.clear()
        self._window_end = now + WINDOW_SECONDS


AUTH_EVENTS: Final = AuthEventQueue()
"""The queue of this process. Each worker runs a writer that drains it."""
