"""Runs smoke checks in sequence, each with its own timeout, and reports their outcomes."""

from __future__ import annotations

import signal
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final

from django.core.management.base import CommandError

from anvil.s3.errors import CommandFailed
from anvil_site.backup.targets.base import BackupFailed
from dataplane.errors import DomainError

CHECK_SECONDS: Final = 60.0


class State(StrEnum):
    PASS = "pass"  # noqa: S105 - not a password
    FAIL = "fail"
    NOT_CONFIGURED = "not configured"


class CheckFailed(Exception):
    """A check failed. The message states the actual and the expected result."""


class NotConfigured(Exception):
    """A check does not apply because a feature is not configured. The message states what is missing."""


@dataclass(frozen=True, slots=True)
class Check:
    name: str
    run: Callable[[Any], str]
    """The function that performs the check and returns a summary.

    It raises `CheckFailed` or `NotConfigured`, and may propagate other exceptions.
    """


@dataclass(frozen=True, slots=True)
class Outcome:
    number: int
    check: str
    state: State
    seconds: float
    reason: str

    @property
    def row(self) -> dict[str, Any]:
        return {
            "number": self.number,
            "check": self.check,
            "state": self.state.value,
            "seconds": round(self.seconds, 3),
            "reason": self.reason,
        }


def run_checks(checks: Sequence[Check], subject: Any, *, seconds: float = CHECK_SECONDS) -> Iterator[Outcome]:
    """Run the checks and yield their outcomes. Call this from the main thread, because timeouts use signals."""
    for number, check in enumerate(checks, start=1):
        began = time.monotonic()
        state, reason = _result(check, subject, seconds)
        yield Outcome(number, check.name, state, time.monotonic() - began, reason)


def _result(check: Check, subject: Any, seconds: float) -> tuple[State, str]:
    try:
        with time_limit(seconds):
            return State.PASS, check.run(subject)
    except NotConfigured as missing:
        return State.NOT_CONFIGURED, str(missing)
    except (BackupFailed, CheckFailed, CommandFailed, CommandError, DomainError) as error:
        return State.FAIL, str(error)
    except Exception as error:  # A bug in one check must not stop the others.
        return State.FAIL, f"{type(error).__name__}: {error}".strip()


@contextmanager
def time_limit(seconds: float) -> Iterator[None]:
    """Raise `CheckFailed` inside the block after `seconds`, interrupting any blocking call."""

    def stop(*_: object) -> None:
        raise CheckFailed(f"no result within {seconds:g} s")

    before = signal.signal(signal.SIGALRM, stop)
    signal.setitimer(signal.ITIMER_REAL, seconds)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)
