"""Ties a regional database to one region of one deployment, and keeps the meaning of its store numbers.

Every region numbers its stores from 1. A node that used another region's database would therefore pack, repair and
delete that region's objects on its own stores.
"""

from __future__ import annotations

from collections.abc import Collection
from datetime import datetime, timedelta
from typing import Final
from uuid import UUID

from django.db.models import Max
from django.db.models.functions import Now

from control.models import Bucket, NodeState, Region, Store
from control.services.topology import former_regions
from dataplane.errors import Conflict, NodeRemoved
from dataplane.metadata.models import BucketStateRow, RegionLabelRow, StoreNumberRow

REPORTED_WITHIN: Final = timedelta(seconds=75)
"""The time within which a running node reports its stores. It does so every minute."""
_LABEL_ID: Final = 1
_CLOCK_SLACK: Final = timedelta(minutes=1)
_SAMPLE_SIZE: Final = 1000
_ADVICE: Final = "Each region needs a database of its own. Check REGION, REGIONAL_DATABASE_URL and GLOBAL_DATABASE_URL."


def require_region(region: str) -> None:
    """Raise `Conflict` if the regional database belongs to another region."""
    owner = RegionLabelRow.objects.values_list("name", flat=True).first() or _owner_of_buckets(region)
    if owner != region:
        raise Conflict(f"The regional database belongs to the region {owner!r}, but REGION is {region!r}. {_ADVICE}")


def require_current(region: str, database_id: UUID) -> None:
    """Raise `Conflict` if the region has been deleted or has moved to another database since this one was its own.

    A site that was cut off meanwhile would otherwise acknowledge writes that the region's other clients never see.
    """
    used = Region.objects.filter(name=region).values_list("database_id", flat=True).first()
    if used == database_id:
        return
    former_regions.require_present(region, database_id)
    for name in Region.objects.filter(database_id=database_id).values_list("name", flat=True):
        raise Conflict(f"The region is now called {name!r}, and no longer {region!r}. Set REGION={name}.")
    if used is not None:
        raise Conflict(
            f"The region {region!r} uses another regional database than this one. Check REGIONAL_DATABASE_URL."
        )


def _owner_of_buckets(region: str) -> str:
    """Return the region of the buckets in a database that no node has labelled yet, or `region` if it has none."""
    states = BucketStateRow.objects.filter(deleted=False).order_by("pk")
    created = dict(states.values_list("pk", "created")[:_SAMPLE_SIZE])
    buckets = Bucket.objects.filter(pk__in=created).values_list("pk", "created_at", "region__name")
    # A state that is older than the bucket with its ID was made for another bucket.
    owners = {name for pk, created_at, name in buckets if created[pk] > created_at - _CLOCK_SLACK}
    return region if region in owners else min(owners, default=region)


def require_deployment(own_store_ids: Collection[str]) -> None:
    """Raise `Conflict` if the regional database has stores of which neither this node nor the global one knows any."""
    recorded = set(store_numbers())
    if recorded and recorded.isdisjoint(own_store_ids) and not Store.objects.filter(store_id__in=recorded).exists():
        raise Conflict(
            "The regional database belongs to another deployment: neither this node nor the global database has any "
            f"of its stores. {_ADVICE} If the global database was restored, first start a node that the region had."
        )


def last_report_on_other_database(region: str, database_id: UUID, node_id: str) -> datetime | None:
    """Return when another node last reported a store, if the region uses another database and that node may run."""
    used = Region.objects.filter(name=region).values_list("database_id", flat=True).first()
    if used == database_id or not _is_replacement(region, used):
        return None
    stores = Store.objects.filter(region__name=region, last_seen_at__gt=Now() - REPORTED_WITHIN)
    latest: datetime | None = stores.exclude(node__node_id=node_id).aggregate(at=Max("last_seen_at"))["at"]
    return latest


def require_right_to_move(region: str, database_id: UUID, node_id: str, *, accept_loss: bool) -> None:
    """Raise `Conflict` if the node would move the region to its database by accident, which stops the other nodes.

    A site that has been replaced may keep restarting, and must not take over when its successor is silent for a moment.
    """
    row = Region.objects.filter(name=region).exclude(database_id=None).exclude(database_id=database_id).first()
    if row is None:
        return
    if row.nodes.filter(node_id=node_id, state=NodeState.REMOVED).exists():
        raise NodeRemoved(node_id)
    if row.database_since is None or accept_loss or not RegionLabelRow.objects.exists():
        return
    if not row.nodes.filter(node_id=node_id, started_at__gte=row.database_since).exists():
        raise Conflict(
            f"The region {region!r} moved to another regional database on {row.database_since:%Y-%m-%d}. Give this "
            "node that REGIONAL_DATABASE_URL. To go back to this one without what was written since, stop the other "
            "nodes, and run `anvil serve --accept-data-loss` once."
        )


def adopt(region: Region, database_id: UUID) -> None:
    """Record the regional database and the region in each other. Raises `Conflict` if they do not belong together."""
    RegionLabelRow.objects.bulk_create([RegionLabelRow(_LABEL_ID, region.name)], ignore_conflicts=True)
    require_region(region.name)  # A node of another region may have been first.
    record_store_numbers(region.name)
    highest = max(store_numbers().values(), default=0)
    row = Region.objects.filter(pk=region.pk)
    row.filter(next_store_number__lte=highest).update(next_store_number=highest + 1)
    if region.database_id is None:
        former_regions.hand_over_name(region.name)
    since = Now() if _is_replacement(region.name, region.database_id) else None
    row.exclude(database_id=database_id).update(database_id=database_id, database_since=since)


def _is_replacement(region: str, previous_id: UUID | None) -> bool:
    """Return whether the region had another database than this one, whose ID it has not recorded."""
    if previous_id is not None:
        return True
    return not BucketStateRow.objects.exists() and Bucket.objects.filter(region__name=region).exists()


def store_numbers() -> dict[str, int]:
    """Return the numbers that the regional database has recorded, by store ID."""
    return dict(StoreNumberRow.objects.values_list("store_id", "number"))


def record_store_numbers(region: str) -> None:
    """Copy the numbers of the region's stores into the regional database. Raises `Conflict` if it has other ones."""
    registered = dict(Store.objects.filter(region__name=region).values_list("number", "store_id"))
    recorded = store_numbers()
    owners = {number: store_id for store_id, number in recorded.items()}
    for number, store_id in registered.items():
        if owners.get(number, store_id) != store_id or recorded.get(store_id, number) != number:
            raise Conflict(
                f"The databases do not belong together: the store {store_id} has the number {number} in the global "
                "database, but not in the regional one. Check REGIONAL_DATABASE_URL and GLOBAL_DATABASE_URL, or "
                "restore both databases from copies of the same deployment."
            )
    new = [StoreNumberRow(number, store_id) for number, store_id in registered.items() if number not in owners]
    StoreNumberRow.objects.bulk_create(new, ignore_conflicts=True)
