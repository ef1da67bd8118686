"""The URL patterns of the members' pages and of a bucket's access page."""

from __future__ import annotations

from typing import Any

from django.contrib.admin import ModelAdmin
from django.urls import URLPattern, path

from control.admin.members.give_access import GiveAccessView
from control.admin.members.pages import invitation, my_buckets, temporary_credentials


def member_urls(admin: ModelAdmin[Any]) -> list[URLPattern]:
    """Return the URL patterns, to be mounted under the admin of buckets before those of the object browser."""
    protect = admin.admin_site.admin_view
    return [
        path("objects/<str:name>/access/", protect(GiveAccessView.as_view(admin=admin)), name="control_give_access"),
        path("objects/_mine/", protect(my_buckets), name="control_my_buckets"),  # No bucket can have this name.
        path("temporary-credentials/", protect(temporary_credentials), name="control_temporary_credentials"),
        path("invitation/", protect(invitation), name="control_invitation"),
    ]
