"""The row of tabs that all pages of a bucket share."""

from __future__ import annotations

from typing import NamedTuple

from django.urls import reverse

from control.admin.object_browser.views import FOLDER
from control.bucket_settings.tabs import TABS
from control.models import Bucket


class TabLink(NamedTuple):
    title: str
    url: str
    current: bool


def url_name(tab: str) -> str:
    return f"control_bucket_{tab}"


def tab_links(bucket: Bucket, current: str, query: str = "") -> list[TabLink]:
    """Return the links to a bucket's tabs. `query` is the query string that selects the acting identity."""
    overview = TabLink("Overview", reverse("admin:control_bucket_change", args=[bucket.pk]), current == "")
    objects = TabLink("Objects", reverse(f"admin:{FOLDER}", args=[bucket.name]) + query, False)
    return [
        overview,
        objects,
        TabLink("Access", reverse("admin:control_give_access", args=[bucket.name]), current == "access"),
        *(
            TabLink(tab.title, reverse(f"admin:{url_name(tab.name)}", args=[bucket.name]) + query, tab.name == current)
            for tab in TABS.values()
        ),
    ]
