"""Retries and pacing, as pure rules."""

from __future__ import annotations

import pytest

from dataplane.tasks.registry import PeriodicJob, TaskDefinition, TaskRegistry
from dataplane.tasks.rules import PollInterval, RetryPolicy, TaskLease


def test_a_task_dies_after_its_last_attempt_or_never() -> None:
    assert RetryPolicy(max_attempts=2).after_failure(1, 0.0) == 1.0
    assert RetryPolicy(max_attempts=2).after_failure(2, 0.0) is None
    assert RetryPolicy(max_attempts=None).after_failure(1_000_000, 0.0) == 3600.0
    assert RetryPolicy(max_attempts=None).after_failure(9, 0.0, permanent=True) is not None
    assert RetryPolicy(max_attempts=None).after_failure(10, 0.0, permanent=True) is None
    assert RetryPolicy(max_attempts=2).after_failure(2, 0.0, permanent=True) is None


def test_an_empty_queue_is_asked_less_and_less() -> None:
    pacing = PollInterval(shortest_seconds=0.1, longest_seconds=1.0)
    assert [pacing.after(0) for _ in range(6)] == pytest.approx([0.1, 0.2, 0.4, 0.8, 1.0, 1.0])
    assert pacing.after(3) == 0.0
    assert pacing.after(0) == pytest.approx(0.1)


async def nothing(_payload: object) -> None: ...


def test_kinds_are_registered_once() -> None:
    kind = TaskDefinition("Kind", nothing)
    registry = TaskRegistry([kind])
    assert (len(registry), registry["Kind"], list(registry)) == (1, kind, [kind])
    with pytest.raises(ValueError, match="registered twice"):
        TaskRegistry([kind, kind])


def test_senseless_kinds_and_jobs_are_refused() -> None:
    with pytest.raises(ValueError, match="'Kind'"):
        TaskDefinition("Kind", nothing, concurrency=0)
    with pytest.raises(ValueError, match="'job'"):
        PeriodicJob("job", lambda: nothing(None), 0)


def test_a_hold_is_renewed_in_time_and_ends_before_its_lease() -> None:
    hold = TaskLease(requested_at=100.0, lease_seconds=60.0)
    assert hold.next_renewal(100.0) == 120.0
    assert hold.next_renewal(125.0) == 131.0, "soon after a renewal that failed"
    assert hold.next_renewal(153.0) == 154.0, "never past its end"
