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
from anvil_durability.backup.targets.base import BackupFailed
from dataplane.errors import DomainError

CHECK_SECONDS: Final = 60.0


class SmokeStatus(StrEnum):
    PASS = "pass"  # noqa: S105 - not a password
    FAIL = "fail"
    NOT_CONFIGURED = "not configured"


class SmokeCheckFailed(Exception):
    """A check failed. The message states the actual and the expected result."""


class NotConfigured(Exception):
    """A check does not apply because a feature is not configured. The message states what is missing."""


@dataclass(frozen=True, slots=True)
class SmokeCheck:
    name: str
    run: Callable[[Any], str]
    """The function that performs the check and returns a summary.

    It raises `SmokeCheckFailed` or `NotConfigured`, and may propagate other exceptions.
    """


@dataclass(frozen=True, slots=True)
class SmokeResult:
    number: int
    check: str
    state: SmokeStatus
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


def run_checks(checks: Sequence[SmokeCheck], subject: Any, *, seconds: float = CHECK_SECONDS) -> Iterator[SmokeResult]:
    """Run the checks and yield their outcomes. Call this from the main thread, because timeouts use signals."""
    for number, check in enumerate(checks, start=1):
        began = time.monotonic()
        state, reason = _result(check, subject, seconds)
        yield SmokeResult(number, check.name, state, time.monotonic() - began, reason)


def _result(check: SmokeCheck, subject: Any, seconds: float) -> tuple[SmokeStatus, str]:
    try:
        with time_limit(seconds):
            return SmokeStatus.PASS, check.run(subject)
    except NotConfigured as missing:
        return SmokeStatus.NOT_CONFIGURED, str(missing)
    except (BackupFailed, SmokeCheckFailed, CommandFailed, CommandError, DomainError) as error:
        return SmokeStatus.FAIL, str(error)
    except Exception as error:  # A bug in one check must not stop the others.
        return SmokeStatus.FAIL, f"{type(error).__name__}: {error}".strip()


@contextmanager
def time_limit(seconds: float) -> Iterator[None]:
    """Raise `SmokeCheckFailed` inside the block after `seconds`, interrupting any blocking call."""

    def stop(*_: object) -> None:
        raise SmokeCheckFailed(f"no result within {seconds:g} s")

    before = signal.signal(signal.SIGALRM, stop)
    signal.setitimer(signal.ITIMER_REAL, seconds)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)
