"""The base view of the object browser's pages, which adds the bucket's tabs and versioning state."""

from __future__ import annotations

from datetime import UTC, datetime
from http import HTTPStatus
from typing import Any, cast

from django.http import HttpRequest
from django.template.response import TemplateResponse

from control.admin.object_browser.bucket_tabs import tab_links
from control.admin.object_browser.views import FOLDER, BucketView, may_write
from control.models import AdminUser, Bucket
from control.object_access.client import GatewayError
from dataplane.contracts.buckets import Versioning
from dataplane.metadata.models import BucketStateRow

ARCHIVE, ARCHIVE_CHECK, DELETION_COUNT = "control_archive", "control_archive_check", "control_deletion_count"


def versioning_of(bucket: Bucket) -> str:
    """Return `enabled`, `suspended` or `unversioned`, or `unknown` for a bucket in another region.

    This does not use GetBucketVersioning. An identity that may delete must learn whether a deletion is permanent, even
    if it cannot read the bucket's settings.
    """
    state = BucketStateRow.objects.filter(pk=bucket.pk).values_list("versioning", flat=True).first()
    return "unknown" if state is None else Versioning(state).name.lower()


def past_time(request: HttpRequest) -> datetime | None:
    """Return the time in the `at` parameter, which is in UTC unless it has an offset, or None for the present."""
    text = request.GET.get("at", "")
    if not text:
        return None
    try:
        moment = datetime.fromisoformat(text)
        return moment.astimezone(UTC) if moment.tzinfo else moment.replace(tzinfo=UTC)
    except (ValueError, OverflowError):
        message = f"{text[:64]!r} is not a time. Write it in UTC, such as 2026-01-31T12:00:00."
        raise GatewayError(HTTPStatus.BAD_REQUEST, "", message) from None


class BrowserPage(BucketView):
    def render(
        self, request: HttpRequest, template: str, context: dict[str, Any], *, status: int = 200
    ) -> TemplateResponse:
        own_url, at = self.address(FOLDER), request.GET.get("at", "")
        _, mark, query = own_url.partition("?")
        tabs = tab_links(self.bucket, "objects", mark + query)
        shared = {
            "title": f"Objects in {self.bucket.name}",
            "subtitle": None,
            "tabs": [] if cast(AdminUser, request.user).is_member else tabs,
            "may_read": may_write(request),  # Only viewers, who cannot write either, are barred from contents.
            "is_versioned": versioning_of(self.bucket) != "unversioned",
            "archive_url": self.address(ARCHIVE, at=at),
            "archive_check_url": self.address(ARCHIVE_CHECK, at=at),
            "deletion_count_url": self.address(DELETION_COUNT),
        }
        return super().render(request, template, shared | context, status=status)
