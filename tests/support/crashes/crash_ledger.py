"""A thread-safe record of attempted and acknowledged writes, which determines the valid states after a crash.

Each key is a linearizable register. A write takes effect between its request and its response. A write without a
response may take effect at any later time, or never. A state is therefore valid unless an acknowledged write began
after the state's own write had finished. `None` represents a missing key.
"""

from __future__ import annotations

import enum
import math
import threading
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

State = str | None
"""The digest of a content, or None: nothing is there."""


class Outcome(enum.Enum):
    ACKNOWLEDGED = "acknowledged"
    REFUSED = "refused"
    """The answer says that nothing was changed."""
    UNKNOWN = "unknown"


@dataclass(slots=True, eq=False)
class Attempt:
    """A write of `state` to a key. `ended` is infinite until it is known to be over."""

    key: str
    state: State
    began: float
    ended: float = math.inf
    outcome: Outcome = Outcome.UNKNOWN


class Ledger:
    """The keys of one bucket without versions."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._ticks = 0
        self._settled: dict[str, State] = {}
        self._attempts: dict[str, list[Attempt]] = {}

    def now(self) -> float:
        with self._lock:
            return self._tick()

    def begin(self, key: str, state: State) -> Attempt:
        with self._lock:
            attempt = Attempt(key, state, self._tick())
            self._attempts.setdefault(key, []).append(attempt)
            return attempt

    def end(self, attempt: Attempt, outcome: Outcome) -> None:
        with self._lock:
            attempt.outcome = outcome
            if outcome is Outcome.ACKNOWLEDGED:
                attempt.ended = self._tick()
            elif outcome is Outcome.REFUSED:
                self._attempts[attempt.key].remove(attempt)

    def allowed(self, key: str, before: float = math.inf) -> set[State]:
        """What a read may find. `before`: when the read began; what was acknowledged later need not be seen yet."""
        with self._lock:
            attempts = list(self._attempts.get(key, ()))
            first = Attempt(key, self._settled.get(key), -1, -1, Outcome.ACKNOWLEDGED)
        done = [each for each in attempts if each.outcome is Outcome.ACKNOWLEDGED and each.ended < before]
        latest_begin = max((each.began for each in done), default=-1.0)
        return {each.state for each in (first, *attempts) if each.ended >= latest_begin}

    def keys(self) -> set[str]:
        with self._lock:
            return set(self._settled) | set(self._attempts)

    def settle(self, found: Mapping[str, State]) -> list[str]:
        """Compares what every key holds, while nobody writes, and goes on from there. The contradictions."""
        problems = []
        for key in sorted(self.keys() | set(found)):
            state, allowed = found.get(key), self.allowed(key)
            if state not in allowed:
                problems.append(f"{key} holds {_named(state)}; it may hold {' or '.join(sorted(map(_named, allowed)))}")
        with self._lock:
            self._settled = {key: state for key, state in found.items() if state is not None}
            self._attempts.clear()
        return problems

    def _tick(self) -> float:
        self._ticks += 1
        return self._ticks


class VersionLedger:
    """The versions of one bucket with versioning: each that was acknowledged is there for ever."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._kept: dict[tuple[str, str], State] = {}
        self._unknown: list[tuple[str, State]] = []

    def acknowledged(self, key: str, version_id: str, state: State) -> None:
        with self._lock:
            self._kept[key, version_id] = state

    def unknown(self, key: str, state: State) -> None:
        with self._lock:
            self._unknown.append((key, state))

    def settle(self, found: Iterable[tuple[str, str, State]]) -> list[str]:
        """`found`: key, version id and state (None: a delete marker) of every version there is. The contradictions."""
        there = {(key, version_id): state for key, version_id, state in found}
        with self._lock:
            problems = [
                f"version {version_id} of {key} is {_named(there[key, version_id])}, not {_named(state)}"
                if (key, version_id) in there
                else f"version {version_id} of {key} was acknowledged and is not there"
                for (key, version_id), state in sorted(self._kept.items())
                if (key, version_id) not in there or there[key, version_id] != state
            ]
            for (key, version_id), state in sorted(there.items()):
                if (key, version_id) in self._kept:
                    continue
                if (key, state) in self._unknown:
                    self._unknown.remove((key, state))
                else:
                    problems.append(f"version {version_id} of {key} is {_named(state)}, which nobody wrote")
            self._kept = there
            self._unknown.clear()
        return problems


def _named(state: State) -> str:
    return "nothing" if state is None else state[:12]
