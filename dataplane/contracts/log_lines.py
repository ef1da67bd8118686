"""Types that carry server access log lines from the processes that write them to the one that delivers them."""

from __future__ import annotations

import enum
from dataclasses import dataclass
from typing import Final, NamedTuple

FAILURE_LOGGER: Final = "anvil.failures"
"""The logger for failed requests."""


class FailureKind(enum.StrEnum):
    """A kind of failed request. Its lines are stored under this name instead of a node's, with their own limit."""

    DENIED = "anvil.denials"
    ANONYMOUS = "anvil.failures.anonymous"
    """A client error of an unauthenticated request."""
    ROUTINE = "anvil.failures.routine"
    """An answer that programs provoke on purpose, such as 404."""
    CLIENT = "anvil.failures.client"
    THROTTLED = "anvil.failures.throttled"
    """A refusal because of a limit, which one client can cause at any rate."""
    SERVER = "anvil.failures.server"


class LogDestination(NamedTuple):
    """The place to which log lines are delivered. Rows with the same destination are combined into one object."""

    target_bucket: str
    prefix: str
    folders: str
    day: str


class LogSource(NamedTuple):
    """The bucket whose requests were logged, and the tenant that owned it at the time."""

    bucket: str
    owner: str


@dataclass(frozen=True, slots=True)
class LogBatch:
    """A batch of access log lines for one bucket. `text` ends with a line feed."""

    destination: LogDestination
    source: LogSource
    roll_seconds: int
    text: str


@dataclass(frozen=True, slots=True)
class ClaimedLogBatch:
    id: int
    source: LogSource
    text: str
