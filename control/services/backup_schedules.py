"""Manages backup schedules and assigns due backups to nodes."""

from __future__ import annotations

from dataclasses import asdict, dataclass
from datetime import datetime, timedelta
from typing import NamedTuple

from django.db import transaction
from django.db.models import (
    Count,
    DateTimeField,
    DurationField,
    Expression,
    ExpressionWrapper,
    F,
    Min,
    Q,
    QuerySet,
    Value,
)
from django.db.models.functions import Least, Now

from anvil.s3.backoff import Backoff
from control.backup_destination import BackupDestination
from control.models import BackupSchedule, Region
from control.services import audit
from control.services.origin import AuditOrigin
from dataplane.crypto.keys import KeyRing
from dataplane.errors import InvalidArgument, NoSuchResource

MIN_INTERVAL_SECONDS = 300
RETRY_SECONDS = 3600
"""The longest delay before retrying a failed backup, unless the schedule's interval is shorter."""
FIRST_RETRY_SECONDS = 60
CLAIM_SECONDS = 300
"""The time after which a backup is due again if its node has stopped renewing the claim."""

LATE_SECONDS = 3600
"""The time after which an overdue backup counts as late. Nodes check for due backups several times a minute."""
_INTERVAL = ExpressionWrapper(F("every_seconds") * timedelta(seconds=1), output_field=DurationField())


class ScheduleSummary(NamedTuple):
    """A summary of backup schedules: the total, those whose last attempt failed, and those overdue or paused."""

    schedules: int
    failed: int
    late: int
    oldest: str | None
    """The ID of the oldest among the latest backups of all schedules."""


class BackupClaim(NamedTuple):
    """A schedule whose backup this node is making."""

    schedule: BackupSchedule
    started_at: datetime

    @property
    def row(self) -> QuerySet[BackupSchedule]:
        return BackupSchedule.objects.filter(pk=self.schedule.pk)

    @property
    def next_due(self) -> Expression:
        """The next regular time. It follows a change of the interval during the backup."""
        return ExpressionWrapper(Value(self.started_at) + _INTERVAL, output_field=DateTimeField())


@dataclass(frozen=True, slots=True)
class ScheduleSettings:
    """The settings of a backup schedule. None keeps the existing value, or selects the default for a new schedule."""

    every_seconds: int | None = None
    keep: int | None = None
    verify_every_seconds: int | None = None


_DEFAULTS = {"every_seconds": 24 * 3600, "keep": 7}
_AUDITED = ("place", "node_id", "endpoint_url", "access_key", "every_seconds", "keep", "verify_every_seconds", "paused")


def validate_period(every_seconds: int | None) -> None:
    if every_seconds is not None and every_seconds < MIN_INTERVAL_SECONDS:
        raise InvalidArgument("every", str(every_seconds), f"at least {MIN_INTERVAL_SECONDS} seconds are needed")


def put(
    region: Region,
    place: BackupDestination,
    settings: ScheduleSettings,
    *,
    node_id: str,
    resume: bool,
    key_ring: KeyRing,
    origin: AuditOrigin,
) -> BackupSchedule:
    """Create or update the schedule for a destination. `node_id` is the node with the folder, or empty for a bucket.

    A backup is due immediately only if the schedule is new, resumed or failing, because an extra backup would displace
    an older one.
    """
    validate_period(settings.every_seconds)
    key_id, sealed = key_ring.seal(place.secret_key.encode(), secret_context(place.text))
    changes = {
        "node_id": node_id if place.is_local else "",
        "bucket": place.bucket,
        "folder": place.folder,
        "endpoint_url": place.endpoint_url,
        "endpoint_region": place.endpoint_region,
        "access_key": place.access_key,
        "sealed_secret": sealed,
        "key_id": key_id,
        **{name: value for name, value in asdict(settings).items() if value is not None},
    }
    with transaction.atomic():
        schedule, is_new = BackupSchedule.objects.select_for_update().get_or_create(
            region=region, place=place.text, defaults=_DEFAULTS
        )
        before = None if is_new else audit.snapshot(schedule, *_AUDITED)
        wait = 0 if resume or schedule.last_error else settings.every_seconds or schedule.every_seconds
        BackupSchedule.objects.filter(pk=schedule.pk).update(
            **changes, paused=schedule.paused and not resume, due_at=Least(F("due_at"), Now() + timedelta(seconds=wait))
        )
        schedule.refresh_from_db()
        audit.record(origin, "backup.schedule", place.text, before=before, after=audit.snapshot(schedule, *_AUDITED))
    return schedule


def get_schedule(region: Region, place: str) -> BackupSchedule:
    """Return the schedule for a destination. Raises `NoSuchResource`."""
    schedule = BackupSchedule.objects.filter(region=region, place=place).first()
    if schedule is None:
        raise NoSuchResource("scheduled backup", place)
    return schedule


def remove(region: Region, place: str, *, origin: AuditOrigin) -> None:
    """Delete the schedule for a destination, leaving its backups in place."""
    with transaction.atomic():
        schedule = BackupSchedule.objects.select_for_update().filter(region=region, place=place).first()
        if schedule is None:
            raise NoSuchResource("scheduled backup", place)
        before = audit.snapshot(schedule, *_AUDITED)
        schedule.delete()
        audit.record(origin, "backup.unschedule", place, before=before)


def claim_due(region: str, node_id: str) -> BackupClaim | None:
    """Claim a due schedule for this node, or return None. No other node can claim it until it is due again.

    A backup that is more than an interval away was scheduled by a clock that was ahead, and counts as due.
    """
    too_late = Now() + _INTERVAL + timedelta(seconds=CLAIM_SECONDS)
    with transaction.atomic():
        due = BackupSchedule.objects.select_for_update(skip_locked=True, of=("self",)).filter(
            Q(due_at__lte=Now()) | Q(due_at__gt=too_late), region__name=region, paused=False, node_id__in=("", node_id)
        )
        schedule = due.annotate(now=Now()).order_by("due_at").first()
        if schedule is None:
            return None
        claim = BackupClaim(schedule, schedule.now)
        renew_claim(claim)
    return claim


def renew_claim(claim: BackupClaim) -> None:
    """Keep a running backup from being due. This ends after one interval, so that a hanging backup is reported late."""
    claim.row.update(due_at=Least(Now() + timedelta(seconds=CLAIM_SECONDS), claim.next_due))


def is_verification_due(schedule: BackupSchedule) -> bool:
    """Return whether the next backup is the last one before the verification interval would be exceeded."""
    if not schedule.verify_every_seconds:
        return False
    since = Now() - timedelta(seconds=schedule.verify_every_seconds - schedule.every_seconds)
    return not BackupSchedule.objects.filter(pk=schedule.pk, verified_at__gt=since).exists()


def mark_verified(schedule: BackupSchedule) -> None:
    BackupSchedule.objects.filter(pk=schedule.pk).update(verified_at=Now())


def mark_done(claim: BackupClaim, backup_id: str, problem: str = "") -> None:
    """Record a complete backup on its schedule. A `problem` is stored as its last error, which triggers an alert."""
    claim.row.update(last_backup=backup_id, last_error=problem[:1000], failures=0, due_at=claim.next_due)


def mark_failed(claim: BackupClaim, reason: str, *, is_made: bool = False) -> None:
    """Record an attempt that failed, or whose backup `is_made` but incomplete, and repeat it early.

    The delay grows, so an object that stays unreadable soon causes no more backups than the schedule asks for.
    """
    schedule = claim.schedule
    longest_seconds = schedule.every_seconds if is_made else min(RETRY_SECONDS, schedule.every_seconds)
    seconds = Backoff(FIRST_RETRY_SECONDS, max_seconds=longest_seconds).delay_seconds(schedule.failures + 1)
    retry_at = Now() + timedelta(seconds=seconds)
    claim.row.update(last_error=reason[:1000], failures=F("failures") + 1, due_at=retry_at)


def summarize(region: str) -> ScheduleSummary:
    """Summarize all backup schedules in the region, regardless of which node runs them."""
    late = Now() - timedelta(seconds=LATE_SECONDS)
    found = BackupSchedule.objects.filter(region__name=region).aggregate(
        schedules=Count("pk"),
        failed=Count("pk", filter=~Q(last_error="")),
        late=Count("pk", filter=Q(last_error="") & (Q(due_at__lt=late) | Q(paused=True))),
        oldest=Min("last_backup", filter=~Q(last_backup="")),
    )
    return ScheduleSummary(**found)


def destination_of(schedule: BackupSchedule, key_ring: KeyRing) -> BackupDestination:
    """Return the schedule's destination with its decrypted secret.

    Raises `EncryptionKeyMissing` or `DecryptionError`.
    """
    secret = key_ring.open(schedule.key_id, bytes(schedule.sealed_secret or b""), secret_context(schedule.place))
    return BackupDestination(
        schedule.place,
        schedule.bucket,
        schedule.folder,
        schedule.endpoint_url,
        schedule.endpoint_region,
        schedule.access_key,
        secret.decode(),
    )


def secret_context(place: str) -> str:
    return f"backup-schedule:{place}"
