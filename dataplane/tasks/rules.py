"""The rules for retrying failed tasks, renewing their leases and polling the queue."""

from __future__ import annotations

from dataclasses import dataclass, field

from anvil.s3.backoff import Backoff

MAX_PERMANENT_ERROR_ATTEMPTS = 10
"""The maximum number of attempts for a task whose error a retry cannot fix."""


@dataclass(frozen=True, slots=True)
class RetryPolicy:
    """The backoff and attempt limit of a task kind.

    If `max_attempts` is None, the task is retried indefinitely, because giving up would lose required work.
    """

    backoff: Backoff = field(default_factory=Backoff)
    max_attempts: int | None = 10

    def after_failure(self, attempts: int, jitter: float, *, permanent: bool = False) -> float | None:
        """Return the seconds until the next attempt, or None if the task is dead and needs an operator.

        `permanent` means that the cause is a bug or an invalid payload, which waiting does not fix.
        """
        if self.max_attempts is not None and attempts >= self.max_attempts:
            return None
        if permanent and attempts >= MAX_PERMANENT_ERROR_ATTEMPTS:
            return None
        return self.backoff.delay_seconds(attempts, jitter)


@dataclass(frozen=True, slots=True)
class TaskLease:
    """A worker's conservative view of its lease on a task.

    The database's clock is authoritative. The worker counts on its monotonic clock from before it sent the request, and
    stops a margin before expiry.
    """

    requested_at: float
    lease_seconds: float

    @property
    def renew_at(self) -> float:
        """The time of the first renewal attempt. Two more attempts fit in before the lease expires."""
        return self.requested_at + self.lease_seconds / 3

    @property
    def stop_at(self) -> float:
        """The time by which work must have stopped, because another worker may soon claim the task."""
        return self.requested_at + self.lease_seconds * 0.9

    def next_renewal(self, now: float) -> float:
        """Return the time of the next renewal: as planned or soon after a failed one, and never after `stop_at`."""
        planned = self.renew_at if now < self.renew_at else now + self.lease_seconds / 10
        return min(planned, self.stop_at)


@dataclass(slots=True)
class PollInterval:
    """The polling interval of a queue. It is zero while tasks are found, and grows while the queue is empty."""

    shortest_seconds: float = 0.1
    longest_seconds: float = 1.0
    _wait_seconds: float = 0.0

    @property
    def idle(self) -> bool:
        """Whether the queue has been empty for a while."""
        return self._wait_seconds >= self.longest_seconds

    def after(self, claimed: int) -> float:
        """Return the time to wait after a poll that claimed `claimed` tasks."""
        if claimed:
            self._wait_seconds = 0.0
        else:
            backoff = Backoff(self.shortest_seconds, factor=2.0, max_seconds=self.longest_seconds)
            self._wait_seconds = backoff.next_seconds(self._wait_seconds)
        return self._wait_seconds
