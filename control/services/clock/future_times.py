"""Brings back the stored times at which work is due, after a clock that was ahead has been corrected.

No record of the wrong clock is needed: a time is wrong if it is further ahead than anything that writes it would set.
The dates of objects, retention periods and the expiry of credentials are facts that clients have seen, and stay.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import timedelta
from typing import Any, Final, NamedTuple

from django.db import models, router, transaction
from django.db.models import Case, Exists, F, OuterRef, Q, QuerySet, Value, When
from django.db.models.expressions import RawSQL
from django.db.models.fields.json import KeyTextTransform
from django.db.models.functions import Cast, Greatest, Least, Now

from control.models import AdminUser, CacheEntry, FormSubmission, Lease, OutboxEntry, Store
from dataplane.metadata import models as regional
from dataplane.metadata.models.text_index import IndexRetryRow
from dataplane.metadata.redundancy.removal_rows import WINDOW_PRIORITY
from dataplane.metadata.tasks.kinds import RESTORE_HOLD_DAYS, TaskKind

TOLERANCE: Final = timedelta(minutes=1)
BATCH_ROWS: Final = 5000

_NONE: Final = timedelta()
_HOUR: Final = timedelta(hours=1)
"""The longest backoff, postponement or lease."""
_RENEWAL: Final = timedelta(minutes=2)
"""The time in which a live holder renews its lease or its claim of a task."""
_RESTORE_HOLD: Final = timedelta(days=7)
"""The time for which a bucket restore parks its new blobs in `retired_blobs`."""

_COLUMNS: Final[tuple[tuple[type[models.Model], str, timedelta, timedelta], ...]] = (
    # The model and its field, how far ahead the field can rightly be, and how far ahead it is after the correction.
    (regional.LeaseRow, "expires", _HOUR, _RENEWAL),
    (regional.StagedVersionRow, "since", _HOUR, _NONE),
    (regional.PackRow, "idle_since", _HOUR, _NONE),
    (regional.RetiredBlobsRow, "retired", _RESTORE_HOLD, _RESTORE_HOLD),
    (regional.UploadRow, "created", _NONE, _NONE),
    (regional.UploadRow, "completed", _NONE, _NONE),
    (regional.UploadPartRow, "created", _NONE, _NONE),
    (regional.PutTokenRow, "created", _NONE, _NONE),
    (regional.RenameTokenRow, "created", _NONE, _NONE),
    (regional.ReplicaReceiptRow, "touched", _NONE, _NONE),
    (regional.AccessLogRow, "taken", _NONE, _NONE),
    (regional.PersonalDbGroupRow, "projection_retry_at", _HOUR, _NONE),
    (IndexRetryRow, "due", 6 * _HOUR, _NONE),
    (Lease, "expires", _HOUR, _RENEWAL),
    (OutboxEntry, "available_at", _HOUR, _NONE),
    (Store, "last_seen_at", _NONE, _NONE),
    (Store, "fault_reported_at", _NONE, _NONE),
    (AdminUser, "otp_retry_at", _HOUR, _HOUR),
    (CacheEntry, "expires", _HOUR, _HOUR),
    (FormSubmission, "updated_at", _NONE, _NONE),
)

_RELEASED_AT: Final = "(payload #>> '{in_use,1}')::float8"


class _Correction(NamedTuple):
    rows: QuerySet[Any]
    values: Mapping[str, Any]
    """The new values, with which a row no longer belongs to `rows`."""


def correct_future_times(recovery_window: timedelta) -> dict[str, int]:
    """Correct the times in both databases, and return the number of changes by table. This is idempotent."""
    counts: dict[str, int] = {}
    log_lines = _restarted(regional.AccessLogRow.objects.all())
    for correction in (*_tasks(recovery_window), log_lines, _user_leases(), *_plain_columns()):
        table = correction.rows.model._meta.db_table
        while changed := _correct_batch(correction):
            counts[table] = counts.get(table, 0) + changed
    return counts


def _correct_batch(correction: _Correction) -> int:
    model = correction.rows.model
    with transaction.atomic(using=router.db_for_write(model)):
        locked = correction.rows.order_by().select_for_update(skip_locked=True)
        keys = list(locked.values_list("pk", flat=True)[:BATCH_ROWS])
        return int(model._default_manager.filter(pk__in=keys).update(**correction.values)) if keys else 0


def _beyond(field: str, lead: timedelta = _NONE) -> Q:
    return Q(**{f"{field}__gt": Now() + lead + TOLERANCE})


def _plain_columns() -> Iterator[_Correction]:
    for model, field, lead, corrected in _COLUMNS:
        yield _Correction(model._default_manager.filter(_beyond(field, lead)), {field: Now() + corrected})


def _restarted(rows: QuerySet[Any]) -> _Correction:
    """Let the rows that were created in the future wait for their original delay, from now on."""
    delay = Greatest(F("due") - F("created"), Value(_NONE))
    return _Correction(rows.filter(_beyond("created")), {"created": Now(), "due": Least("due", Now() + delay)})


def _tasks(recovery_window: timedelta) -> Iterator[_Correction]:
    # The task that ends a restore from a tier is due at a date that the client has been told.
    tasks = regional.TaskRow.objects.filter(dead=False).exclude(kind=TaskKind.PLACE_BLOB, key__contains="/")
    # An unfinished restore releases its tasks itself. Their buckets and webhooks may not exist yet.
    tasks = tasks.exclude(due__gt=F("created") + timedelta(days=RESTORE_HOLD_DAYS - 365))
    yield _restarted(tasks)

    # A handler checks again whether it has to wait. The exception is the deletion of a row that bars an orphan's ID.
    deletion = Q(kind=TaskKind.DELETE_OBJECT)
    blob_id = Cast(KeyTextTransform("blob_id", OuterRef("payload")), models.UUIDField())
    bars = regional.BlobRow.objects.filter(id=blob_id, size=0)
    in_window = deletion & Q(priority=WINDOW_PRIORITY) & ~_beyond("due", recovery_window)
    late = tasks.filter(_beyond("due", _HOUR))
    yield _Correction(late.filter(holder__isnull=False), {"due": Now() + _RENEWAL})
    yield _Correction(late.exclude(deletion), {"due": Now()})
    yield _Correction(late.filter(deletion).exclude(in_window).exclude(Exists(bars)), {"due": Now()})

    now = "extract(epoch FROM now())"
    is_ahead = RawSQL(f"{_RELEASED_AT} > {now} + %s", [TOLERANCE.total_seconds()], models.BooleanField())  # noqa: S611
    payload = RawSQL(f"jsonb_set(payload, '{{in_use,1}}', to_jsonb({now}))", [])  # noqa: S611
    yield _Correction(tasks.filter(deletion, is_ahead), {"payload": payload})


def _user_leases() -> _Correction:
    """Leave each holder at least the time that it asked for, which it counts on its own clock."""
    rows = regional.UserLeaseRow.objects.filter(_beyond("expires", _HOUR) | _beyond("acquired"))
    # A lease that ends before it was acquired has been renewed or released since the correction.
    longest = Case(When(expires__gte=F("acquired"), then=F("expires") - F("acquired")), default=Value(_HOUR))
    expires = Least("expires", Now() + Least(longest, Value(_HOUR)))
    return _Correction(rows, {"acquired": Least("acquired", Now()), "expires": expires})
