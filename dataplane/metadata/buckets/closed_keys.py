"""Closes a named encryption key to new objects, and finds the objects that need it, over Django's connection.

A request looks its key up before it receives the body, so it may commit long after the key was disabled. A trigger
therefore refuses rows under a closed key. It shares a lock that closing takes exclusively, so a search that begins
after `close` sees every row that the key will ever have.
"""

from __future__ import annotations

from collections.abc import Collection
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from django.db import connections, router, transaction
from django.db.models.functions import Now

from dataplane.metadata.models import ClosedKeyRow, ObjectVersionRow, UploadRow

_KEPT: Final = timedelta(days=30)
"""How long a key stays closed. No request lasts that long."""


class KeyUser(NamedTuple):
    bucket_id: int
    key: str
    is_upload: bool


def close(key_id: str) -> datetime:
    """Wait for the commits under the key, and refuse later ones. Return the time since which it has been closed."""
    ClosedKeyRow.objects.filter(created__lt=Now() - _KEPT).delete()
    alias = router.db_for_write(ClosedKeyRow)
    with transaction.atomic(using=alias), connections[alias].cursor() as cursor:
        cursor.execute("SELECT pg_advisory_xact_lock(hashtextextended('closed_key/' || %s, 0))", [key_id])
        return ClosedKeyRow.objects.get_or_create(id=key_id)[0].created


def closed_since(key_id: str) -> datetime | None:
    return ClosedKeyRow.objects.filter(id=key_id).values_list("created", flat=True).first()


def reopen(key_id: str) -> None:
    ClosedKeyRow.objects.filter(id=key_id).delete()


def find_user(key_id: str, bucket_ids: Collection[int]) -> KeyUser | None:
    """Return a version or an unfinished upload in these buckets that is encrypted with the key.

    Uploads come first, and one statement reads the versions, so that no row can move out of the search's way.
    """
    selected = {"bucket_id__in": bucket_ids, "seal__holder__endswith": f"/{key_id}"}
    for upload in UploadRow.objects.filter(**selected).values_list("bucket_id", "key")[:1]:
        return KeyUser(*upload, is_upload=True)
    versions = ObjectVersionRow.objects.filter(**selected).values_list("bucket_id", "key")
    # Current and noncurrent versions have an index each.
    for version in versions.filter(is_current=True).union(versions.filter(is_current=False), all=True)[:1]:
        return KeyUser(*version, is_upload=False)
    return None
