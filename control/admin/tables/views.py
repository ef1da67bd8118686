"""The list of a bucket's tables, and the page of one table."""

from __future__ import annotations

from collections.abc import Sequence
from http import HTTPStatus
from typing import Any, Final

from django.contrib.admin import ModelAdmin
from django.core.paginator import Paginator
from django.http import Http404, HttpRequest, HttpResponse
from django.template.response import TemplateResponse
from django.urls import URLPattern, path

from control.admin.object_browser.bucket_tabs import member_tab_links, tab_links, url_name
from control.admin.object_browser.pages import USAGE
from control.admin.object_browser.views import FOLDER, BucketView, may_write, require_store, store_endpoint
from control.admin.tables.summary import columns_of, load_metadata, may_list, snapshots_of
from control.object_access.table_snippets import connection_snippets
from control.services.buckets.table_lifecycle import lifecycle_warnings
from dataplane.metadata.models import IcebergTableRow
from dataplane.tables.catalog import is_installed
from dataplane.tables.names import table_prefix

TABLES: Final = url_name("tables")
PAGE_LENGTH: Final = 50


def table_urls(admin: ModelAdmin[Any]) -> list[URLPattern]:
    return [path("tables/<str:bucket>/", admin.admin_site.admin_view(TablesView.as_view(admin=admin)), name=TABLES)]


class TablesView(BucketView):
    def get(self, request: HttpRequest) -> HttpResponse:
        if (region := self.bucket.region.name) != require_store().region:
            return self.refuse(request, HTTPStatus.BAD_REQUEST, f"Open the console of {region} to see these tables.")
        return self._show_table(request) if "table" in request.GET else self._list_tables(request)

    def _list_tables(self, request: HttpRequest) -> HttpResponse:
        tables = IcebergTableRow.objects.filter(bucket_id=self.bucket.pk).order_by("namespace", "name")
        if self.member_folders is not None:
            namespaces = tables.order_by().values_list("namespace", flat=True).distinct()
            tables = tables.filter(namespace__in=[each for each in namespaces if may_list(self.objects, each)])
        context = {
            "page": Paginator(tables, PAGE_LENGTH).get_page(request.GET.get("page")),
            "warnings": self._warnings(),
            "is_installed": is_installed(),
            "snippets": connection_snippets(store_endpoint(request, require_store()), self.bucket.name),
        }
        return self.render(request, "control/admin/tables/list.html", context)

    def _show_table(self, request: HttpRequest) -> HttpResponse:
        namespace, name = request.GET.get("namespace", ""), request.GET["table"]
        if not namespace or not name:
            raise Http404("The address names no table.")
        metadata = load_metadata(self.objects, namespace, name)
        snapshots, prefix = snapshots_of(metadata), table_prefix(self.bucket.name, metadata["location"])
        context = {
            "table_name": f"{namespace}.{name}",
            "location": metadata["location"],
            "folder_url": self.address(FOLDER, prefix=prefix),
            "prefix": prefix,
            "usage_url": self.address(USAGE),
            "format_version": metadata["format-version"],
            "current": next((each for each in snapshots if each.id == str(metadata.get("current-snapshot-id"))), None),
            "columns": columns_of(metadata),
            "page": Paginator(snapshots, PAGE_LENGTH).get_page(request.GET.get("page")),
            "warnings": self._warnings(prefix=prefix),
        }
        return self.render(request, "control/admin/tables/table.html", context)

    def _warnings(self, **scope: str) -> Sequence[object]:
        """Return the warnings about lifecycle rules, which members may not see."""
        return lifecycle_warnings(self.bucket, **scope) if self.member_folders is None else ()

    def render(
        self, request: HttpRequest, template: str, context: dict[str, Any], *, status: int = 200
    ) -> TemplateResponse:
        _, mark, query = self.address(TABLES).partition("?")
        is_member = self.member_folders is not None
        frame = {
            "title": f"Tables in {self.bucket.name}",
            "subtitle": None,
            "tabs": member_tab_links(self.bucket, "tables")
            if is_member
            else tab_links(self.bucket, "tables", mark + query),
            "may_read": may_write(request),  # Only viewers, who cannot write either, are barred from contents.
            "is_member": is_member,
            "lifecycle_url": self.address(url_name("lifecycle")),
        }
        return super().render(request, template, frame | context, status=status)
