"""The endpoints that check a selection for unreadable objects and download it as a ZIP archive."""

from __future__ import annotations

import threading
import time
import weakref
from collections.abc import AsyncIterator, Generator
from http import HTTPStatus
from typing import Final

from asgiref.sync import sync_to_async
from django.core.exceptions import PermissionDenied
from django.db import connections
from django.http import HttpRequest, HttpResponse, JsonResponse, StreamingHttpResponse
from django.http.response import HttpResponseBase
from django.utils.decorators import method_decorator
from django.views.decorators.csrf import csrf_protect

from control.admin.object_browser.pages import BrowserPage, past_time
from control.admin.object_browser.views import BucketJsonView, may_write
from control.json_input import parse_json
from control.object_access.archives import ArchiveAborted, check_object, stream_archive
from control.object_access.client import GatewayError
from control.object_access.file_names import attachment
from control.object_access.listings import SCAN_LIMIT, Cursor, Scanner, take
from control.object_access.previews import download_name
from control.object_access.selections import parse_selection
from control.store_access import StoreTimeout
from dataplane.runtime.tracebacks import drop_tracebacks

CHECKS_PER_STEP: Final = 200
STEP_SECONDS: Final = 2
ARCHIVE_SECONDS: Final = 7 * 24 * 3600
"""The lifetime of the key that reads the objects of an archive. The key never leaves the node."""
MAX_DOWNLOADS_PER_USER: Final = 4
"""The limit in each worker process. A download occupies a thread and a few buffers."""
_PIECE_BYTES: Final = 64 * 1024
"""The size of the pieces passed to Django, which holds the last piece of a failed response until garbage collection."""

Chunks = Generator[bytes]
_downloads: Final[weakref.WeakKeyDictionary[Chunks, object]] = weakref.WeakKeyDictionary()
"""The user ID of each running download. Weak keys free the slot of a response that is dropped before it starts."""
_downloads_lock: Final = threading.Lock()


class ArchiveCheckView(BucketJsonView):
    """A view that tries to read the next objects of a selection. The body is `{"items": [...], "after": [...]}`.

    A browser cannot show why a download failed, so the page looks for unreadable objects before it starts one. If a
    step ends inside an object, the response has its key and offset in `resume`, which the next request repeats.
    """

    @method_decorator(csrf_protect)
    def post(self, request: HttpRequest) -> HttpResponse:
        if not may_write(request):
            raise PermissionDenied
        try:
            body = parse_json(request.body)
            selection, after = parse_selection(body["items"]), Cursor(*map(str, body.get("after") or ()))
            resume_key, offset = body.get("resume") or ("", 0)
            offset = max(0, int(offset))
        except ValueError, KeyError, TypeError, OverflowError:
            return self.malformed_request()
        scanner = Scanner(self.objects, past_time(request), SCAN_LIMIT, CHECKS_PER_STEP + 1)
        page = take(selection.scan(scanner, after), CHECKS_PER_STEP)
        deadline, cursor = time.monotonic() + STEP_SECONDS, page.next
        checked = 0
        unreadable: list[str] = []
        for entry in page.entries:
            result = check_object(self.objects, entry, offset if entry.key == resume_key else 0, deadline)
            if result.resume_at:
                resume = (entry.key, result.resume_at)
                return JsonResponse({"checked": checked, "unreadable": unreadable, "next": after, "resume": resume})
            checked, after = checked + 1, Cursor(entry.key)
            if result.problem:
                unreadable.append(f"{entry.key}: {result.problem}")
            if time.monotonic() > deadline:
                cursor = after
                break
        return JsonResponse({"checked": checked, "unreadable": unreadable, "next": cursor})


class ArchiveView(BrowserPage):
    """A view that streams the selection in the form field `items`. With `skip`, unreadable objects are left out."""

    @method_decorator(csrf_protect)
    def post(self, request: HttpRequest) -> HttpResponseBase:
        if not may_write(request):
            raise PermissionDenied
        try:
            selection = parse_selection(parse_json(request.POST.get("items", "[]")))
        except ValueError as error:
            return self.refuse(request, HTTPStatus.BAD_REQUEST, f"The selection is invalid: {error}")
        objects, at = self.bucket_client(request, ARCHIVE_SECONDS), past_time(request)
        for item in selection.items:
            if item.is_folder:  # Report a denied listing while an error page is still possible.
                take(Scanner(objects, at, budget=1, page_size=1).scan(item.key, recursive=True), 1)
        entries = selection.scan(Scanner(objects, at))
        chunks = stream_archive(objects, entries, selection.base, skip_unreadable=request.POST.get("skip") == "1")
        _register(chunks, request.user.pk)
        named = selection.items[0].key if len(selection.items) == 1 else selection.base
        name = download_name(named or self.bucket.name) + (f"-{at:%Y%m%dT%H%M%SZ}" if at else "")
        headers = {"Content-Disposition": attachment(f"{name}.zip"), "X-Accel-Buffering": "no"}
        return StreamingHttpResponse(_stream(chunks), content_type="application/zip", headers=headers)


def _register(chunks: Chunks, user_id: object) -> None:
    with _downloads_lock:
        if list(_downloads.values()).count(user_id) >= MAX_DOWNLOADS_PER_USER:
            message = f"You have {MAX_DOWNLOADS_PER_USER} ZIP downloads in progress. Try again when one has finished."
            raise GatewayError(HTTPStatus.TOO_MANY_REQUESTS, "", message)
        _downloads[chunks] = user_id


async def _stream(chunks: Chunks) -> AsyncIterator[bytes]:
    """Produce each chunk in the request's thread. Django would read a synchronous iterator into memory first."""
    read = sync_to_async(lambda: next(chunks, None))
    try:
        await sync_to_async(connections.close_all)()  # A long download must not hold a pooled connection.
        while (chunk := await read()) is not None:
            for start in range(0, len(chunk), _PIECE_BYTES):
                yield chunk[start : start + _PIECE_BYTES]
    except (ArchiveAborted, GatewayError, StoreTimeout) as error:
        chunk = None
        drop_tracebacks(error)
        raise
    finally:
        # The generator may still be running in its thread. It closes its files when the last reference is dropped.
        with _downloads_lock:
            del _downloads[chunks]
