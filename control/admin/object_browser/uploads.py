"""The JSON endpoint through which the object browser's scripts coordinate uploads to the store."""

from __future__ import annotations

from typing import Any

from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.utils.decorators import method_decorator
from django.views.decorators.csrf import csrf_protect

from control.admin.base import origin_of
from control.admin.object_browser.views import BucketJsonView, may_write, page_origin, store_endpoint
from control.json_input import parse_json
from control.object_access import audit_trail
from control.object_access.details import current_etag
from control.object_access.uploads import BrowserUploads
from dataplane.objects.settings import MAX_OBJECT_BYTES

MAX_KEY_BYTES = 1024
_REQUESTED = "object.request_upload"
"""The audit action for a URL that can write an object. `object.upload` follows if the object arrives."""
_AUDITED_STEPS = {"whole": _REQUESTED, "finish": _REQUESTED, "cancel": "object.cancel_upload"}
"""The audit actions for steps that a script can call without `begin`."""


class UploadView(BucketJsonView):
    @method_decorator(csrf_protect)
    def post(self, request: HttpRequest) -> HttpResponse:
        try:
            body = parse_json(request.body)
            key, step = str(body.get("key", "")), str(body["step"])
            key_bytes = len(key.encode())
            upload_id, number, size = (
                str(body.get("upload", "")),
                int(body.get("number", 0)),
                int(body.get("size", 0)),
            )
        except ValueError, KeyError, TypeError, AttributeError, OverflowError:
            return self.malformed_request()
        origin = request.headers.get("Origin") or page_origin(request)
        uploads = BrowserUploads(self.objects, store_endpoint(request, self.objects.access), origin)
        if step == "probe":
            return JsonResponse(uploads.probe(key))
        if not may_write(request):
            raise PermissionDenied
        if not 0 < key_bytes <= MAX_KEY_BYTES or "\0" in key:
            reason = f"A file needs a name of 1 to {MAX_KEY_BYTES} bytes without NUL; this one has {key_bytes} bytes."
            return JsonResponse({"error": reason}, status=400)
        match step:
            case "begin":
                return self._begin(request, uploads, key, size, body)
            case "exists":
                result: dict[str, Any] = {"exists": current_etag(self.objects, key) is not None}
            case "whole":
                result = uploads.whole(key)
            case "part":
                result = uploads.part(key, upload_id, number)
            case "parts":
                result = uploads.parts(key, upload_id)
            case "finish":
                result = uploads.finish(key, upload_id)
            case "cancel":
                result = uploads.cancel(key, upload_id)
            case "stored":
                audit_trail.record_upload(
                    origin_of(request), self.objects, self.bucket, key, size, identity=self.acting_as
                )
                result = {}
            case _:
                return JsonResponse({"error": f"There is no step {step!r}."}, status=400)
        if step in _AUDITED_STEPS:
            audit_trail.record(origin_of(request), _AUDITED_STEPS[step], self.bucket, key, identity=self.acting_as)
        return JsonResponse(result)

    def _begin(
        self, request: HttpRequest, uploads: BrowserUploads, key: str, size: int, asked: dict[str, Any]
    ) -> HttpResponse:
        if not 0 <= size <= MAX_OBJECT_BYTES:
            reason = f"A file can have at most {MAX_OBJECT_BYTES / (1 << 40):.1f} TiB; this one has {size} bytes."
            return JsonResponse({"error": reason}, status=400)
        if not asked.get("replace") and current_etag(self.objects, key) is not None:
            return JsonResponse({"exists": True})
        begun = uploads.begin(key, size, str(asked.get("type", "")))
        audit_trail.record(origin_of(request), _REQUESTED, self.bucket, key, identity=self.acting_as, bytes=size)
        return JsonResponse(begun)
