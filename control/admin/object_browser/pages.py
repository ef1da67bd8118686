"""The base view of the object browser's pages, which adds the bucket's tabs and versioning state."""

from __future__ import annotations

from datetime import datetime
from http import HTTPStatus
from typing import Any, cast

from django.db.models import Max, QuerySet
from django.http import HttpRequest
from django.template.response import TemplateResponse

from control.admin.object_browser.bucket_tabs import member_tab_links, tab_links
from control.admin.object_browser.views import FOLDER, BucketView, may_write
from control.models import AdminUser, Bucket, BucketPhase
from control.object_access.client import GatewayError
from control.time_zones import parse_form_time
from dataplane.contracts.buckets import Versioning
from dataplane.contracts.objects import LINK_METADATA
from dataplane.metadata.models import BucketStateRow, ObjectVersionRow

UNDO, USAGE, MOVE, UNFINISHED = "control_undo", "control_folder_sizes", "control_move", "control_unfinished_uploads"
ARCHIVE, ARCHIVE_CHECK, DELETION_COUNT = "control_archive", "control_archive_check", "control_deletion_count"


def versioning_of(bucket: Bucket) -> str:
    """Return `enabled`, `suspended` or `unversioned`, or `unknown` for a bucket in another region.

    This does not use GetBucketVersioning. An identity that may delete must learn whether a deletion is permanent, even
    if it cannot read the bucket's settings.
    """
    state = BucketStateRow.objects.filter(pk=bucket.pk).values_list("versioning", flat=True).first()
    return "unknown" if state is None else Versioning(state).name.lower()


def require_versioning(bucket: Bucket) -> None:
    """Raise `GatewayError` unless a restore would keep the version that it replaces."""
    if versioning_of(bucket) != "enabled":
        message = "Versioning is not enabled, so a restore could destroy versions. Enable it in the bucket's settings."
        raise GatewayError(HTTPStatus.CONFLICT, "", message)


def destination_buckets(user: AdminUser, bucket: Bucket) -> QuerySet[Bucket]:
    """Return the buckets to which the user can copy from this one. A member must not learn of the tenant's others."""
    rows = Bucket.objects.filter(tenant_id=bucket.tenant_id, region_id=bucket.region_id)
    return (rows.filter(pk=bucket.pk) if user.is_member else rows.exclude(state=BucketPhase.CREATING)).order_by("name")


def links_among(bucket: Bucket, listed_keys: list[str]) -> set[str]:
    """Return those of the keys that are links now. S3 lists a link as an empty object. Its target is not disclosed."""
    rows = ObjectVersionRow.objects.filter(bucket_id=bucket.pk, key__in=listed_keys, is_current=True, size=0)
    return set(rows.filter(user_metadata__has_key=LINK_METADATA).values_list("key", flat=True))


def classes_of(bucket: Bucket, key: str, listed_versions: list[str]) -> dict[str, str]:
    """Return the storage class of each version that has another than the default. The user must have listed them."""
    ids = {"" if each == "null" else each: each for each in listed_versions}
    rows = ObjectVersionRow.objects.filter(bucket_id=bucket.pk, key=key, version_id__in=ids)
    found = rows.values_list("version_id", "storage_class")
    return {ids[version]: name for version, name in found if name and name != "STANDARD"}


def last_deletion(bucket: Bucket, folder: str) -> datetime | None:
    """Return when the last of a folder's deleted objects was deleted. The user must have listed all its versions."""
    rows = ObjectVersionRow.objects.filter(bucket_id=bucket.pk, key__gte=folder, key__lt=f"{folder[:-1]}0")
    found: datetime | None = rows.filter(is_current=True, delete_marker=True).aggregate(last=Max("created"))["last"]
    return found


def past_time(request: HttpRequest) -> datetime | None:
    """Return the time in the `at` parameter, or None for the present. It is in UTC without an offset or a `zone`."""
    text = request.GET.get("at", "")
    if not text:
        return None
    try:
        return parse_form_time(text, request.GET.get("zone", ""))
    except ValueError:
        message = f"{text[:64]!r} is not a time. Write it in UTC, such as 2026-01-31T12:00:00."
        raise GatewayError(HTTPStatus.BAD_REQUEST, "", message) from None


class BrowserPage(BucketView):
    def render(
        self, request: HttpRequest, template: str, context: dict[str, Any], *, status: int = 200
    ) -> TemplateResponse:
        own_url, past = self.address(FOLDER), {name: request.GET.get(name, "") for name in ("at", "zone")}
        _, mark, query = own_url.partition("?")
        is_member = cast(AdminUser, request.user).is_member
        tabs = (
            member_tab_links(self.bucket, "objects") if is_member else tab_links(self.bucket, "objects", mark + query)
        )
        shared = {
            "title": f"Objects in {self.bucket.name}",
            "subtitle": None,
            "tabs": tabs,
            "may_read": may_write(request),  # Only viewers, who cannot write either, are barred from contents.
            "is_versioned": versioning_of(self.bucket) != "unversioned",
            "archive_url": self.address(ARCHIVE, **past),
            "archive_check_url": self.address(ARCHIVE_CHECK, **past),
            "undo_url": self.address(UNDO),
            "move_url": self.address(MOVE),
            "usage_url": self.address(USAGE),
            "deletion_count_url": self.address(DELETION_COUNT),
        }
        return super().render(request, template, shared | context, status=status)
