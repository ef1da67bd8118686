"""Writes a worker's queued authentication events to the audit trail, and deletes the oldest of them."""

from __future__ import annotations

import logging
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Final

from django.db import InterfaceError, InternalError, OperationalError, connections

from control.models import AdminUser, AuditEntry, Credential
from dataplane.runtime.periodic_thread import PeriodicThread, RunOutcome
from dataplane.telemetry import metrics
from dataplane.telemetry.auth_events import AUTH_EVENTS, AuthEvent, AuthEventQueue

logger = logging.getLogger("control.services.auth_event_writer")

RETAINED_FAILURES: Final = 100_000
RETAINED_SUCCESSES: Final = 1_000_000
"""The numbers of entries that are retained for each action. Failures therefore never displace successes."""
UNKNOWN_NAME: Final = "(unknown name)"

_FLUSH_SECONDS: Final = 0.5
_STOP_SECONDS: Final = 2.0
_PRUNE_SECONDS: Final = 600.0
_PRUNE_BATCH: Final = 50_000


class AuthEventWriter:
    def __init__(self, queue: AuthEventQueue = AUTH_EVENTS) -> None:
        self._queue = queue
        self._unwritten: list[AuthEvent] = []
        self._prune_at: dict[str, float] = {}
        self._is_failing = False

    @contextmanager
    def running(self) -> Iterator[None]:
        """Write events in the background, and once more when the block ends."""
        thread = PeriodicThread(
            "audit-writer",
            self._round,
            _FLUSH_SECONDS,
            logger=logger,
            failure_message="Cannot write sign-ins to the audit trail",
            on_stop=partial(self._round, final=True),
            count=lambda job, outcome: metrics.JOB_RUNS.labels(job, outcome).inc(),
        )
        thread.start()
        try:
            yield
        finally:
            thread.stop(_STOP_SECONDS)

    def flush(self, *, final: bool = False) -> bool:
        """Write the queued events, and return whether there were any. After a database error, the next call retries."""
        had_events = bool(self._unwritten)
        self._write()
        self._unwritten = self._queue.drain(final=final)
        had_events |= bool(self._unwritten)
        self._write()
        return had_events

    def _round(self, *, final: bool = False) -> RunOutcome:
        try:
            had_events = self.flush(final=final)
        except (OperationalError, InterfaceError, InternalError) as error:  # A standby raises the last of these.
            if not self._is_failing:
                logger.warning("Sign-ins will be audited when the database is writable again: %s", error)
            self._is_failing = True
            return RunOutcome.FAILED
        except Exception:
            logger.exception("%d sign-ins could not be written to the audit trail", len(self._unwritten))
            self._unwritten = []
            return RunOutcome.FAILED
        finally:
            connections.close_all()
        self._is_failing = False
        return RunOutcome.DONE if had_events else RunOutcome.SKIPPED

    def _write(self) -> None:
        events = self._unwritten
        if not events:
            return
        # An earlier attempt may have been committed although it reported an error.
        stored = AuditEntry.objects.filter(created_at__in=[event.occurred_at for event in events])
        written = set(stored.values_list("created_at", "action", "request_id"))
        new = [event for event in events if (event.occurred_at, event.action, event.request_id) not in written]
        tenants = _tenants_by_name(new)
        AuditEntry.objects.bulk_create([_entry(event, tenants) for event in new], batch_size=500)
        self._unwritten = []
        for action, failed in {(event.action, event.failed) for event in events}:
            self._prune(action, RETAINED_FAILURES if failed else RETAINED_SUCCESSES)

    def _prune(self, action: str, retained: int) -> None:
        now = time.monotonic()
        if now >= self._prune_at.get(action, now):
            self._prune_at[action] = now + _PRUNE_SECONDS
            excess = AuditEntry.objects.filter(action=action).order_by("-id")[retained : retained + _PRUNE_BATCH]
            AuditEntry.objects.filter(pk__in=excess.values("pk")).delete()


def _tenants_by_name(events: Sequence[AuthEvent]) -> dict[str, str | None]:
    """Return the tenant of each claimed name that belongs to an account or an access key."""
    names = {_printable(event.claimed_name) for event in events if event.claimed_name}
    keys = Credential.objects.filter(access_key__in=names).values_list("access_key", "app__tenant__name")
    users = AdminUser.objects.filter(username__in=names).values_list("username", "tenant__name")
    return dict([*keys, *users])


def _entry(event: AuthEvent, tenants: dict[str, str | None]) -> AuditEntry:
    target, tenant = event.target, event.tenant
    if name := event.claimed_name:
        target, tenant = (name, tenants[name] or "") if name in tenants else (UNKNOWN_NAME, "")
    return AuditEntry(
        created_at=event.occurred_at,
        actor=_printable(event.actor),
        action=event.action,
        target=_printable(target),
        tenant=tenant,
        request_id=event.request_id,
        client_address=_printable(event.address),
        after={key: _printable(value) if isinstance(value, str) else value for key, value in event.details.items()},
    )


def _printable(text: str) -> str:
    """Shorten a client's text and replace its unprintable characters, some of which PostgreSQL rejects."""
    return "".join(character if character.isprintable() else "\ufffd" for character in text[:255])
