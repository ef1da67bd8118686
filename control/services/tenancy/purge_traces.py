"""Works out what remains of a purged tenant, and until when, from each region's settings."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta
from typing import Final, NamedTuple

from control.models import BackupFolder, FormerRegion, Region
from control.naming import first_names


class Lifetimes(NamedTuple):
    """The longest times for which a running region keeps what has been deleted. None means without a limit."""

    journal_seconds: float
    log_seconds: float
    statistics_seconds: float
    snapshot_seconds: float | None
    shard_seconds: float
    pack_seconds: float
    tier_seconds: float | None


type Trace = tuple[str, datetime | None, str]
"""A place, the time until which it keeps traces if there is one, and what it keeps."""

_DELAYS: Final = "A running backup, a failing snapshot, queued deletions or a node or drive that is down delays this."
"""The causes that can keep contents longer than the settings say. They can arise after the entry has been written."""

_KEPT: tuple[Trace, ...] = (
    ("usage records", None, "Names and daily totals are kept."),
    ("audit trail", None, "It and the console's history keep the names and settings of buckets, apps and users."),
    ("revocations", None, "Its name, its people's external IDs and fingerprints of its secrets prevent their reuse."),
    ("other tenants' buckets", None, "Objects that the tenant wrote there belong to those buckets, and are kept."),
    ("database files", None, "Freed pages and the write-ahead log keep deleted rows until they are overwritten."),
)


def describe(lifetimes: Mapping[Region, Lifetimes], now: datetime) -> list[dict[str, str | None]]:
    """Return the traces for the audit entry. Those without a region concern the whole deployment."""
    found: list[tuple[str | None, Trace]] = [
        (region.name, trace)
        for region, own in lifetimes.items()
        for trace in (*_in_region(own, now), *_in_backups(region, now))
    ]
    for name in FormerRegion.objects.values_list("name", flat=True).distinct().order_by("name"):
        found.append((name, ("deleted region", None, "Its drives, database and backups have not been erased.")))
    found += [(None, trace) for trace in _KEPT]
    return [
        {"region": region, "place": place, "until": _text(until), "keeps": keeps}
        for region, (place, until, keeps) in found
    ]


def _text(moment: datetime | None) -> str | None:
    return None if moment is None else f"{moment.astimezone(UTC):%FT%TZ}"


def _in_region(own: Lifetimes, now: datetime) -> Iterator[Trace]:
    def after(seconds: float | None) -> datetime | None:
        return None if seconds is None else now + timedelta(seconds=seconds + 1)  # The text drops the fraction.

    yield "journal", after(own.journal_seconds), "Names and sizes of changed objects."
    yield (
        "logs",
        after(own.log_seconds),
        "Names in the nodes' log lines, which go with the first later line. Your own copies stay.",
    )
    yield "statistics", after(own.statistics_seconds), "Addresses and apps of the busiest clients."
    if own.snapshot_seconds is None:
        yield "snapshots", None, "Metadata and small objects. Snapshots are switched off, so the last ones stay."
    elif own.snapshot_seconds:
        delays = "A failing snapshot or a node or drive that is down delays this."
        yield "snapshots", after(own.snapshot_seconds), f"Metadata and small objects. {delays}"
    yield "drives", after(own.shard_seconds), f"Contents of objects and unfinished uploads. {_DELAYS}"
    yield "packs", after(own.pack_seconds), f"Contents of small objects. {_DELAYS}"
    if own.tier_seconds is None:
        yield "tiers", None, "Contents of objects, until the paused or failing tiers work again."
    elif own.tier_seconds:
        yield "tiers", after(own.tier_seconds), f"Contents of objects. {_DELAYS} So does a paused or failing tier."


def _in_backups(region: Region, now: datetime) -> Iterator[Trace]:
    schedules = list(region.backup_schedules.all())
    for schedule in schedules:
        place = f"backups in {schedule.place}"
        if schedule.paused:
            yield place, None, "Everything, until you delete them or the paused schedule replaces them."
        else:
            # One more interval covers a backup that is running now, and the duration of the last.
            until = max(now, schedule.due_at) + timedelta(seconds=(schedule.keep + 1) * schedule.every_seconds)
            yield place, until, "Everything. A failed or incomplete backup, or a lock on the place, delays this."
    folders = BackupFolder.objects.filter(region=region.name).exclude(path__in=[each.folder for each in schedules])
    if names := first_names(folders.order_by("path").values_list("path", flat=True)):
        yield "other backups", None, f"Everything, until you delete them. These folders have been used: {names}."
    elif region.backed_up_at is not None:
        yield "other backups", None, "Any that a command or a removed schedule has made, until you delete them."
