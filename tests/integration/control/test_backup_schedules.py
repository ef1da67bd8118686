"""When a scheduled backup is due again: after a success, an incomplete backup, a failure or an interruption."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.utils import timezone

from control.models import BackupSchedule, Region
from control.services import backup_schedules

DAY_MINUTES = 24 * 60


@pytest.fixture
def schedule(region: Region) -> BackupSchedule:
    return BackupSchedule.objects.create(region=region, place="/backups", every_seconds=DAY_MINUTES * 60, keep=7)


def claim(schedule: BackupSchedule) -> backup_schedules.BackupClaim:
    BackupSchedule.objects.update(due_at=timezone.now() - timedelta(hours=1))
    claimed = backup_schedules.claim_due(schedule.region.name, "node")
    assert claimed is not None
    assert backup_schedules.claim_due(schedule.region.name, "other") is None
    return claimed


def minutes_until_due(schedule: BackupSchedule) -> int:
    schedule.refresh_from_db()
    return round((schedule.due_at - timezone.now()) / timedelta(minutes=1))


@pytest.mark.parametrize(
    ("is_made", "delays"), [(True, [1, 3, 9, 27, 81, 243, 729, DAY_MINUTES]), (False, [1, 3, 9, 27, 60, 60])]
)
def test_attempts_are_repeated_with_backoff(schedule: BackupSchedule, is_made: bool, delays: list[int]) -> None:
    for minutes in delays:
        backup_schedules.mark_failed(claim(schedule), "it failed", is_made=is_made)
        assert minutes_until_due(schedule) == minutes
    backup_schedules.mark_done(claim(schedule), "20270101T000000Z")
    assert (minutes_until_due(schedule), schedule.last_error) == (DAY_MINUTES, "")
    backup_schedules.mark_failed(claim(schedule), "it failed", is_made=is_made)
    assert minutes_until_due(schedule) == 1


def test_a_backup_whose_node_has_stopped_is_due_again_soon(schedule: BackupSchedule) -> None:
    claim(schedule)
    assert minutes_until_due(schedule) == 5


def test_a_backup_that_a_clock_from_the_future_has_scheduled_is_due(schedule: BackupSchedule) -> None:
    BackupSchedule.objects.update(due_at=timezone.now() + timedelta(days=365))
    assert backup_schedules.claim_due(schedule.region.name, "node") is not None
