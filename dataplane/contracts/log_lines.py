"""Types that carry server access log lines from the processes that write them to the one that delivers them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, NamedTuple

DENIAL_LOGGER: Final = "anvil.denials"
"""The logger for denied requests. Its lines are stored under this name instead of a node's, with their own limit."""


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
