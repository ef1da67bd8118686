"""The tabs that all pages of a bucket share. A tab with several pages lists them in a second row."""

from __future__ import annotations

from typing import Final, NamedTuple

from django.urls import reverse

from control.admin.object_browser.views import FOLDER
from control.bucket_settings.tabs import TABS
from control.models import Bucket
from dataplane.metadata.models import IcebergTableRow

_ACCESS_SETTINGS: Final = ("policy", "cors")


class TabLink(NamedTuple):
    title: str
    url: str
    current: bool
    pages: tuple[TabLink, ...] = ()


def url_name(tab: str) -> str:
    return f"control_bucket_{tab}"


def tab_links(bucket: Bucket, current: str, query: str = "") -> list[TabLink]:
    """Return a bucket's tabs. `current` names the open page, and `query` selects the acting identity."""

    def link(name: str, title: str, view: str, argument: str | int, suffix: str = "") -> TabLink:
        return TabLink(title, reverse(f"admin:{view}", args=[argument]) + suffix, name == current)

    settings = {name: link(name, tab.title, url_name(name), bucket.name, query) for name, tab in TABS.items()}
    access = [settings.pop(name) for name in _ACCESS_SETTINGS]
    return [
        link("objects", "Objects", FOLDER, bucket.name, query),
        link("tables", "Tables", url_name("tables"), bucket.name, query),
        link("overview", "Overview", "control_bucket_overview", bucket.pk),
        _group("Access", query, link("access", "People and apps", "control_give_access", bucket.name), *access),
        _group("Settings", query, link("general", "General", "control_bucket_change", bucket.pk), *settings.values()),
    ]


def member_tab_links(bucket: Bucket, current: str) -> list[TabLink]:
    """Return the tabs for a member, who has a choice only in a bucket with tables."""
    has_tables = IcebergTableRow.objects.filter(bucket_id=bucket.pk).exists()
    return tab_links(bucket, current)[:2] if has_tables or current == "tables" else []


def _group(title: str, query: str, *pages: TabLink) -> TabLink:
    """Return a tab that opens the first of its pages that keeps the acting identity."""
    url = next(page.url for page in pages if page.url.endswith(query))
    return TabLink(title, url, any(page.current for page in pages), pages)
