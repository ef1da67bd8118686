"""The object browser's bucket list, paginated folder listings and downloads."""

from __future__ import annotations

from http import HTTPStatus
from typing import Any

from django.contrib import messages
from django.contrib.admin import ModelAdmin
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.response import TemplateResponse
from django.urls import URLPattern, path
from django.utils.decorators import method_decorator
from django.views.decorators.csrf import csrf_protect
from django.views.generic import View

from control.admin.base import origin_of
from control.admin.object_browser.archives import ArchiveCheckView, ArchiveView
from control.admin.object_browser.deletions import DeletionCountView, DeletionView
from control.admin.object_browser.folder_sizes import FolderSizesView
from control.admin.object_browser.listing import ListingPage
from control.admin.object_browser.moves import MoveView
from control.admin.object_browser.object_detail import OBJECT, ObjectView
from control.admin.object_browser.pages import (
    ARCHIVE,
    ARCHIVE_CHECK,
    DELETION_COUNT,
    MOVE,
    UNDO,
    UNFINISHED,
    USAGE,
    last_deletion,
)
from control.admin.object_browser.search import SearchView
from control.admin.object_browser.undo import UndoView
from control.admin.object_browser.unfinished_uploads import UnfinishedUploadsView
from control.admin.object_browser.uploads import UploadView
from control.admin.object_browser.views import FOLDER, SEARCH, BucketView, may_write, store_endpoint
from control.admin.search_indexes import index_urls
from control.models import BucketPhase
from control.object_access import audit_trail
from control.object_access.client import DELIMITER, GatewayError, require_addressable
from control.object_access.file_names import attachment, name_problem
from control.object_access.folder_sizes import with_deleted_objects
from control.object_access.previews import download_name

BUCKETS, DOWNLOAD, UPLOAD, DELETION = "control_objects", "control_download", "control_upload", "control_deletion"
PAGE_LENGTH = 100
VERSIONS_PER_PAGE = 1000
DOWNLOAD_SECONDS = 3600
"""The lifetime of a download URL, within which a download can be started or resumed."""


def object_urls(admin: ModelAdmin[Any]) -> list[URLPattern]:
    """Return the URL patterns of the object browser, to be mounted under `admin`."""

    def page(route: str, view: type[View], name: str) -> URLPattern:
        return path(f"objects/{route}", admin.admin_site.admin_view(view.as_view(admin=admin)), name=name)

    return [
        *index_urls(admin),
        page("", BucketsView, BUCKETS),
        page("<str:bucket>/", FolderView, FOLDER),
        page("<str:bucket>/object/", ObjectView, OBJECT),
        page("<str:bucket>/search/", SearchView, SEARCH),
        page("<str:bucket>/download/", DownloadView, DOWNLOAD),
        page("<str:bucket>/upload/", UploadView, UPLOAD),
        page("<str:bucket>/delete/", DeletionView, DELETION),
        page("<str:bucket>/delete/count/", DeletionCountView, DELETION_COUNT),
        page("<str:bucket>/move/", MoveView, MOVE),
        page("<str:bucket>/unfinished/", UnfinishedUploadsView, UNFINISHED),
        page("<str:bucket>/undo/", UndoView, UNDO),
        page("<str:bucket>/usage/", FolderSizesView, USAGE),
        page("<str:bucket>/zip/", ArchiveView, ARCHIVE),
        page("<str:bucket>/zip/check/", ArchiveCheckView, ARCHIVE_CHECK),
    ]


class BucketsView(View):
    """A page that lists the buckets available for browsing, sorted by name."""

    admin: ModelAdmin[Any] | None = None

    def get(self, request: HttpRequest) -> HttpResponse:
        assert self.admin is not None
        if not self.admin.has_view_permission(request):
            raise PermissionDenied
        find, after = request.GET.get("find", ""), request.GET.get("after", "")
        rows = (
            self.admin.get_queryset(request)
            .exclude(state=BucketPhase.CREATING)
            .select_related("tenant")
            .order_by("name")
        )
        found = list(rows.filter(name__startswith=find, name__gt=after)[: PAGE_LENGTH + 1])
        context = {
            **self.admin.admin_site.each_context(request),
            "title": "Object browser",
            "may_add": self.admin.has_add_permission(request),
            "find": find,
            "after": after,
            "buckets": found[:PAGE_LENGTH],
            "next_after": found[PAGE_LENGTH - 1].name if len(found) > PAGE_LENGTH else "",
        }
        return TemplateResponse(request, "control/admin/objects_buckets.html", context)


class FolderView(ListingPage):
    def get(self, request: HttpRequest) -> HttpResponse:
        if request.GET.get("deleted"):
            return self._show_deleted(request)
        context = self.toolbar_context() | self.table_context()
        return self.render(request, "control/admin/objects_folder.html", context)

    def _show_deleted(self, request: HttpRequest) -> HttpResponse:
        """List the objects hidden by delete markers. Each page scans a fixed number of versions, so it can be empty."""
        prefix, after, version = (request.GET.get(name, "") for name in ("prefix", "after", "after_version"))
        page = self.objects.list_deleted(prefix, after=(after, version), limit=VERSIONS_PER_PAGE)
        next_params = {"prefix": prefix, "deleted": "1", "after": page.next_key, "after_version": page.next_version}
        context = {
            "prefix": prefix,
            "after": after,
            "crumbs": self.crumbs(prefix),
            "deleted_folders": [
                (
                    key,
                    key[len(prefix) :],
                    self.address(FOLDER, prefix=key, deleted="1"),
                    count,
                    count and last_deletion(self.bucket, key),
                )
                for key, count in with_deleted_objects(self.objects, prefix, page.folders).items()
            ],
            "deleted": [
                (each.key, each.key[len(prefix) :], self.address(OBJECT, key=each.key), each.modified)
                for each in page.versions
            ],
            "folder_url": self.address(FOLDER, prefix=prefix),
            "next_url": self.address(FOLDER, **next_params) if page.next_key else "",
        }
        return self.render(request, "control/admin/objects_deleted.html", context)

    @method_decorator(csrf_protect)
    def post(self, request: HttpRequest) -> HttpResponse:
        """Create a folder as an empty object whose key ends in a slash, as the AWS console does."""
        if not may_write(request):
            raise PermissionDenied
        prefix, name = request.GET.get("prefix", ""), request.POST.get("name", "").strip("/")
        if problem := name_problem(name):
            messages.error(request, f"The folder “{name}” was not created. {problem}")
            return HttpResponseRedirect(self.address(FOLDER, prefix=prefix))
        folder = f"{prefix}{name}{DELIMITER}"
        try:
            self.objects.request("PUT", folder)
        except GatewayError as refusal:
            messages.error(request, str(refusal))
            return HttpResponseRedirect(self.address(FOLDER, prefix=prefix))
        audit_trail.record(origin_of(request), "object.create_folder", self.bucket, folder, identity=self.acting_as)
        return HttpResponseRedirect(self.address(FOLDER, prefix=folder))


class DownloadView(BucketView):
    """A view that redirects to a presigned URL, from which the store sends the object as an attachment."""

    def get(self, request: HttpRequest) -> HttpResponse:
        key, version = self.key_of(request), request.GET.get("version", "")
        require_addressable(key)
        query = [("versionId", version)] if version else []
        try:  # The browser would show the store's error as XML, so the first byte is tried here.
            self.objects.request("GET", key, query=query, headers={"range": "bytes=0-0"})
        except GatewayError as error:
            if error.status != HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE:  # The object is empty.
                raise GatewayError(error.status, "", f"{download_name(key)} cannot be downloaded. {error}") from error
        query.append(("response-content-disposition", attachment(download_name(key))))
        endpoint = store_endpoint(request, self.objects.access)
        url = self.objects.url(endpoint, "GET", key, query=query, expires_seconds=DOWNLOAD_SECONDS)
        return HttpResponseRedirect(url)
