"""The table of objects on the folder and search pages, with its sorting, name filter and past view."""

from __future__ import annotations

from collections.abc import Container
from datetime import datetime
from functools import cached_property
from typing import Any, Final, NamedTuple, cast

from django.http import HttpRequest

from anvil.s3.errors import S3ResponseError
from anvil.s3.past_time import PastTime
from control.admin.object_browser.object_detail import OBJECT
from control.admin.object_browser.pages import UNFINISHED, BrowserPage, destination_buckets, links_among, past_time
from control.admin.object_browser.views import FOLDER, SEARCH, Breadcrumb, may_write
from control.models import AdminUser
from control.object_access.client import GatewayError
from control.object_access.file_icons import icon_of
from control.object_access.listings import (
    SCAN_LIMIT,
    SORT_COLUMNS,
    Cursor,
    Entry,
    EntryPage,
    Scanner,
    parent_folder,
    sort_entries,
    take,
)
from control.object_access.name_filter import NameFilter, Stage
from control.services.buckets.public_folders import public_places

ROWS_PER_PAGE: Final = 100
MAX_QUERY_LENGTH: Final = 1000
MAX_SUGGESTED_BUCKETS: Final = 200


class EntryRow(NamedTuple):
    entry: Entry
    name: str
    folder: str
    """The entry's folder, relative to the open one. It is empty except in search results."""
    icon: str
    url: str
    download_url: str


class Column(NamedTuple):
    name: str
    url: str
    direction: str
    """The value of `aria-sort`, or an empty string if the table is not sorted by this column."""


class ListingPage(BrowserPage):
    """A page that lists the folder `prefix`, filtered by `q`, ordered by `sort`, and as it was at the time `at`."""

    def setup(self, request: HttpRequest, *args: Any, **kwargs: Any) -> None:
        super().setup(request, *args, **kwargs)
        given = request.GET
        self.prefix, self.at = given.get("prefix", ""), given.get("at", "")
        self.typed = (given.get("q") or given.get("find", "")).strip()[:MAX_QUERY_LENGTH]
        order = given.get("sort", "")
        self.order = order if order != "name" and order.removeprefix("-") in SORT_COLUMNS else ""
        self.start = Cursor(given.get("start", ""), given.get("start_version", ""))

    @cached_property
    def public(self) -> list[str]:
        return public_places(self.bucket)

    def toolbar_context(self) -> dict[str, Any]:
        at = past_time(self.request)
        searches_contents = may_write(self.request) and at is None
        destinations = destination_buckets(cast(AdminUser, self.request.user), self.bucket)
        return {
            "is_public": any(map(self.prefix.startswith, self.public)),
            "destinations": destinations.values_list("name", flat=True)[:MAX_SUGGESTED_BUCKETS],
            "unfinished_url": self.address(UNFINISHED, prefix=self.prefix),
            "prefix": self.prefix,
            "typed": self.typed,
            "order": self.order,
            "at": at,
            "may_have_expired": at is not None and self._may_have_expired(at),
            "may_change": self.offers_writes(self.request) and at is None,
            "crumbs": self._crumbs(),
            "filter_url": self._url(q=""),
            "search_action": self.address(SEARCH if searches_contents else FOLDER),
            "contents_url": self.address(SEARCH, prefix=self.prefix, q=self.typed) if searches_contents else "",
            "present_url": self._url(at=""),
            "deleted_url": self.address(FOLDER, prefix=self.prefix, deleted="1"),
        }

    def table_context(self, without: Container[str] = ()) -> dict[str, Any]:
        """Read a batch of entries, and return one page of it, less the keys in `without`.

        S3 lists only by ascending name, so any other order needs a batch of up to `SCAN_LIMIT` entries.
        """
        stage = next((each for each in Stage if each == self.request.GET.get("stage")), Stage.PREFIX)
        batch, names = self._read_batch(stage)
        batch = batch._replace(entries=[entry for entry in batch.entries if entry.key not in without])
        entries = sort_entries(batch.entries, self.order or "name")
        text = self.request.GET.get("offset", "")
        offset = int(text) if self.order and text.isdecimal() and len(text) < 9 else 0
        end = offset + ROWS_PER_PAGE if self.order else len(entries)
        next_batch_url = self._batch_url(batch.next, names.stage) if batch.next else ""
        is_continued = bool(self.start.key) or stage is not Stage.PREFIX
        empty = [entry.key for entry in entries[offset:end] if not (entry.size or entry.is_folder or entry.version)]
        return {
            "public_folders": {
                each.key
                for each in entries[offset:end]
                if each.is_folder and any(map(each.key.startswith, self.public))
            },
            "links": links_among(self.bucket, empty),
            "entries": [self._entry_row(entry) for entry in entries[offset:end]],
            "shows_classes": any(entry.storage_class for entry in entries[offset:end]),
            "columns": [self._column(name) for name in SORT_COLUMNS],
            "batch": batch,
            "batch_size": f"{len(entries):,}",
            "is_partial": is_continued or batch.next is not None,
            "start": self.start,
            "in_subfolders": names.stage is Stage.SUBFOLDERS,
            "subfolders_denied": names.subfolders_denied,
            "next_batch_url": next_batch_url,
            "first_page_url": self._url() if is_continued or offset else "",
            "next_page_url": self._batch_url(self.start, stage, str(end)) if end < len(entries) else next_batch_url,
        }

    def _may_have_expired(self, at: datetime) -> bool:
        try:
            return PastTime(self.objects, self.prefix, at).may_have_gaps(self.prefix)
        except S3ResponseError as error:
            raise GatewayError(error.http_status, error.code, error.message) from None

    def _read_batch(self, stage: Stage) -> tuple[EntryPage, NameFilter]:
        scanner = Scanner(self.objects, past_time(self.request), SCAN_LIMIT)
        names = NameFilter(scanner, self.prefix, self.typed, stage)
        limit = SCAN_LIMIT if self.order else ROWS_PER_PAGE
        if self.typed:
            return names.page(self.start, limit), names
        if not (self.order or self.at):
            scanner.page_size = limit + 2  # One entry can be the folder's own marker, and one shows that more follow.
        return take((each for each in scanner.scan(self.prefix, self.start) if each.key != self.prefix), limit), names

    def _url(self, **changes: str) -> str:
        kept = {"prefix": self.prefix, "q": self.typed, "sort": self.order, "at": self.at}
        kept |= changes
        return self.address(FOLDER, **kept, zone=self.request.GET.get("zone", "") if kept["at"] else "")

    def _batch_url(self, start: Cursor, stage: Stage, offset: str = "") -> str:
        return self._url(start=start.key, start_version=start.version, stage=stage if self.typed else "", offset=offset)

    def _crumbs(self) -> list[Breadcrumb]:
        """Return breadcrumbs whose links keep the order and the past time."""
        crumbs, prefix = [], ""
        for index, crumb in enumerate(self.crumbs(self.prefix)):
            prefix += f"{crumb.name}/" if index else ""
            crumbs.append(Breadcrumb(crumb.name, self._url(prefix=prefix, q="")))
        return crumbs

    def _column(self, name: str) -> Column:
        direction = {name: "ascending", f"-{name}": "descending"}.get(self.order or "name", "")
        descend = direction == "ascending" if direction else name != "name"
        return Column(name, self._url(sort=f"-{name}" if descend else name), direction)

    def _entry_row(self, entry: Entry) -> EntryRow:
        path = entry.key[len(self.prefix) :]
        folder = parent_folder(path)
        if entry.is_folder:
            url, download_url = self._url(prefix=entry.key, q=""), ""
        else:
            url = self.address(OBJECT, key=entry.key, version=entry.version)
            download_url = self.address("control_download", key=entry.key, version=entry.version)
        return EntryRow(entry, path[len(folder) :], folder, icon_of(entry.key), url, download_url)
